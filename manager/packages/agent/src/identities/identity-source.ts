import type { Clock, Notifier } from '@leastwise/base'
import type { IdentityUpdate, ServiceIdentityCalls } from '@leastwise/swarm'
import type { IdentityBundle } from './identity-api.ts'

/** A validated update from a manager. */
export interface IdentityView extends Pick<IdentityUpdate, 'services'> {
  /** Null if the cluster has no trust domain, or no keys. */
  readonly bundle: IdentityBundle | null
}

export interface CredentialName {
  readonly service: string
  /** Null for the certificate. */
  readonly audience: string | null
}

export interface Credential {
  /** The JWT, or the certificate in PEM. */
  readonly text: string
  /** The private key of a certificate, in PEM. Empty for a JWT. */
  readonly key: string
  readonly keyId: string
  /** The time of the request, by this machine's clock. */
  readonly askedAt: number
  readonly lifetimeMs: number
}

/** Where a process gets identities: from a manager, or from the process that holds the node's session. */
export interface IdentitySource {
  /** Yields the current view, and then each new one. */
  readonly views: (signal: AbortSignal) => AsyncIterable<IdentityView>
  readonly obtain: (name: CredentialName, signal: AbortSignal) => Promise<Credential>
}

/** The connection of a process to its source. */
export interface IdentityLine {
  /** A request waits while this is `connecting`, and fails at once while it is `unreachable`. */
  to: IdentitySource | ServiceIdentityCalls | 'connecting' | 'unreachable'
  /** Notifies when the connection, the view or a credential has changed. */
  readonly changed: Notifier
  readonly closed: AbortSignal
  readonly clock: Clock
}
