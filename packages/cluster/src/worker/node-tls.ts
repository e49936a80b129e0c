import { type HeldEvictions, parseCertificateChain, parseTrustBundle } from '@leastwise/identity'
import { createPeerGate, peerOf, type TlsIdentity } from '@leastwise/identity/node'
import type { NodeCredentials } from '@leastwise/swarm'
import type { AnnounceNode } from '../contract/events.ts'
import { type Door, trustOfConnection } from '../services/service-connections.ts'
import { createServiceTls, type OwnedServiceTls } from '../services/service-tls.ts'
import type { SignedPolicy } from '../trust/node-trust.ts'
import { signedManagers } from '../trust/signed-managers.ts'

/** The TLS of a node. It relies on the data that managers have pushed, and never queries them. */
export interface NodeTls extends Pick<OwnedServiceTls, 'end' | 'tls'> {
  /** Call it when the node has a new certificate or trusts other roots. */
  readonly adopt: (credentials: NodeCredentials) => void
  /** Called for each message from a manager, with whether connections under a former root may drain. */
  readonly onFormerRoots: (drain: boolean) => void
  readonly close: () => void
}

const identityOf = ({ privateKey, certificateChain, trustBundle }: NodeCredentials): TlsIdentity => ({
  privateKey,
  certificateChain,
  trustBundle: new TextDecoder().decode(trustBundle),
})

function trustOf({ trustBundle, certificateChain }: NodeCredentials) {
  const issuers = parseCertificateChain(certificateChain).slice(1)
  return { roots: parseTrustBundle(trustBundle).roots, knownIssuers: () => issuers }
}

export interface NodeTlsOptions {
  readonly evictions: HeldEvictions
  readonly announce: AnnounceNode
  /** Decides which managers are accepted; null accepts every manager that the CA has certified. */
  readonly policy: SignedPolicy | null
}

/** If the managers have pushed no list of evictions for a day, no peer with a certificate is admitted. */
export function createNodeTls(credentials: NodeCredentials, { evictions, announce, policy }: NodeTlsOptions): NodeTls {
  let trust = trustOf(credentials)
  let formerRootsDrain = false
  const gate = createPeerGate({
    roots: () => trust.roots,
    evictions,
    now: Date.now,
    whenStale: 'refuse',
    ...(policy === null ? {} : { authorize: signedManagers(policy) }),
  })
  const changing = { present: () => trust, formerRootsDrain: () => formerRootsDrain }
  const door: Door = () => {
    const verified = trustOfConnection(changing)
    return {
      // The gate checks the evictions later, so that a peer that it refuses is known by name.
      identify: (socket) =>
        verified((by) => peerOf(socket, { ...by, clusterId: evictions.clusterId, now: Date.now() })).result,
      judge: (socket) => verified((by) => gate.peerOf(socket, by)).verdict,
    }
  }
  const { tls, update, recheck, end } = createServiceTls(identityOf(credentials), { door, announce })
  policy?.follow(recheck)
  const leave = evictions.follow({ recheck })
  return {
    tls,
    end,
    adopt: (next) => {
      trust = trustOf(next)
      update(identityOf(next))
      recheck()
    },
    onFormerRoots: (drain) => {
      const hasEnded = formerRootsDrain && !drain
      formerRootsDrain = drain
      if (hasEnded) recheck()
    },
    close: () => {
      leave()
      gate[Symbol.dispose]()
    },
  }
}
