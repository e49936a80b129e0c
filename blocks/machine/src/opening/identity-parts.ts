// What `running-identity.ts` builds an identity from, and what it shares with the jobs of `identity-jobs.ts`.

import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import type { Ca } from '@leastwise/server/ca/arguments/ca-types.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import type { IdentityEvictions } from '../identity/evictions/identity-evictions.ts'
import type { CheckNotLost } from '../identity/evictions/seen-evictions.ts'
import type { JoiningIdentityOptions } from '../identity/identity-types.ts'
import type { RequestTurns } from '../identity/renewal/request-turns.ts'
import type { RotationWait } from '../identity/renewal/rotation-wait.ts'
import type { IdentityFile } from '../identity/stored/identity-file.ts'
import type { IdentityTls } from '../identity/tls/identity-tls.ts'
import type { LiveCredentials } from '../identity/tls/live-credentials.ts'
import type { Connect } from '../identity/tls/own-connection.ts'
import type { withClients } from '../identity/tls/request-clients.ts'
import type { ServiceRenewals } from '../services/service-renewals.ts'
import type { RenewalListeners } from './renewal-listeners.ts'
import type { Upstream } from './upstream.ts'

/** The parts of an identity that has a certificate. */
export interface IdentityParts {
  readonly listeners: RenewalListeners
  readonly block: Block
  readonly file: IdentityFile
  readonly evictions: IdentityEvictions
  readonly renew: JoiningIdentityOptions['renew']
  readonly connect?: Connect
  readonly ca?: Ca
  readonly upstream: Upstream
  /** Gets a certificate that `renew` has returned for another node id. The identity does not use it. */
  readonly onOtherNode?: ((issued: Credentials) => void) | undefined
  /** Gets the verified client of each new connection. */
  readonly onPeer?: (peer: PeerIdentity) => void
  /** Throws for an evicted node whose eviction the CA has lost in a restore. */
  readonly checkNotLost?: CheckNotLost | undefined
  /** Returns those nodes, for the server's responses. */
  readonly lostIds?: () => readonly string[]
}

/** What the renewals and the background jobs of one identity share. */
export interface Core {
  readonly credentials: LiveCredentials
  readonly tls: IdentityTls
  /** Sends a CSR to the CA. */
  readonly send: ReturnType<typeof withClients>
  readonly turns: RequestTurns
  readonly closed: AbortSignal
  /** Brings a failure to the application. */
  readonly report: (error: unknown) => void
  /** Only an identity with `url` has it. */
  readonly services: ServiceRenewals | undefined
  /** The opening of an identity with `url` waits for it. */
  readonly rotation: RotationWait | undefined
}
