import { createDeadline, createNotifier, diffMaps, runAll } from '@leastwise/base'
import { NO_LABELS } from '@leastwise/contract'
import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import {
  type CreateConnectionVerifier,
  createConnectionTrustCheck,
  createGetterDefiner,
  createServiceTls,
  createSigningHttpClient,
  type InternalRequestVerifier,
  type InternalServiceTls,
  type NodeHttp,
  type Peer,
} from '@leastwise/peer'
import { certificateValidityOf, toTlsIdentity } from '../../keys/identity-views.ts'
import type { ManagerIdentity } from '../../keys/manager-keys.ts'
import { listBlockedNodes } from '../../nodes/approval-reason.ts'
import { labelsOf } from '../../state/parts/labels.ts'
import type { ClusterStore } from '../../state/store.ts'
import { createManagerProofVerifier, type ManagerProofVerifierOptions } from './manager-proofs.ts'
import { checkServicePeer } from './service-peer-check.ts'

/**
 * A manager's TLS and its request proofs, for the application's own services. A member node is identified
 * by its certificate. Every other peer is anonymous.
 */
export interface ManagerTls extends Pick<InternalServiceTls, 'end' | 'recheck' | 'tls'> {
  readonly http: NodeHttp
  readonly peerOfChain: InternalRequestVerifier['peerOfChain']
  readonly issueTimeTicket: () => string
  readonly adopt: (identity: ManagerIdentity) => void
}

// Limit: wait of a manager's proofs for the renewal of its expired certificate.
// Beyond it: the expired certificate is used.
const RENEWAL_TIMEOUT_MS = 5000

const defineLabels = createGetterDefiner('labels')

/**
 * Gives a peer the property `labels`, which follows changes. After the node's removal, the property has the labels that
 * the node had at first. The property is enumerable only if there are labels, so that other peers compare as before.
 */
function addLabels<Found extends Peer>({ state }: ClusterStore, peer: Found): Found {
  const { nodeId } = peer
  const read = () => labelsOf(state().labels, 'nodes', nodeId)
  const first = read()
  const get = () => (nodeOf(state().membership, nodeId) === null ? first : read())
  return defineLabels(peer, get, first !== NO_LABELS)
}

export function createManagerTls(first: ManagerIdentity, options: ManagerProofVerifierOptions): ManagerTls {
  const { identifying, standing, store, roots, announce } = options
  const door: CreateConnectionVerifier = () => {
    const verified = createConnectionTrustCheck(roots)
    // Saves the membership as it is when the handshake starts, because the node may renew its certificate during the
    // handshake.
    let atBegin: Membership | null = store.state().membership
    return {
      identify: (socket) => {
        const { result: peer } = verified((trusted) => identifying.identify(socket, trusted))
        if (peer !== null && atBegin !== null) standing.noteMember(peer, atBegin)
        atBegin = null
        return peer
      },
      judge: (socket, peer) => {
        checkServicePeer(options, peer)
        const isSuperseded = standing.judgeOpen(peer) === 'superseded'
        const { verdict } = verified((trusted) => identifying.verify(socket, trusted))
        return isSuperseded ? 'drain' : verdict
      },
    }
  }
  let own = toTlsIdentity(first)
  let { notAfter } = certificateValidityOf(first)
  const adopted = createNotifier()
  let renewal: Promise<void> | null = null
  const waitForRenewal = async (): Promise<void> => {
    using deadline = createDeadline(options.signal, RENEWAL_TIMEOUT_MS, options.clock)
    await adopted.wait(deadline.signal)
  }
  let ended: Error | null = null
  const complete = <Found extends Peer>(peer: Found | null): Found | null => peer && addLabels(store, peer)
  const services = createServiceTls(own, { door, announce, complete })
  // A server may have admitted a connection because of a label.
  store.onChange(({ before, after }) => {
    const changed = diffMaps(before.labels.nodes, after.labels.nodes)
      .map(({ key }) => key)
      .filter((nodeId) => nodeOf(before.membership, nodeId) !== null && nodeOf(after.membership, nodeId) !== null)
    if (changed.length > 0) services.recheck(new Set(changed))
  })
  const client = createSigningHttpClient({
    identity: () => {
      if (ended !== null) throw ended
      return own
    },
    clock: options.clock,
    // A manager that was off for long renews its certificate only after it has opened.
    beforeSigning: () => (options.clock.now() > notAfter ? (renewal ??= waitForRenewal()) : null),
  })
  const proofs = createManagerProofVerifier(options)
  const recheck = (): number => {
    let closed = 0
    runAll([proofs.recheck, () => (closed = services.recheck())])
    return closed
  }
  store.onChange(({ before, after }) => {
    if (before.recoveries !== after.recoveries && listBlockedNodes(after).length > 0) recheck()
  })
  return {
    tls: services.tls,
    issueTimeTicket: proofs.issueTimeTicket,
    http: { ...client, peerOf: async (...given) => complete(await proofs.peerOf(...given)) },
    peerOfChain: (...given) => addLabels(store, proofs.peerOfChain(...given)),
    end: (reason) => {
      ended = reason
      services.end(reason)
      proofs.end(reason)
    },
    recheck,
    adopt: (identity) => {
      own = toTlsIdentity(identity)
      notAfter = certificateValidityOf(identity).notAfter
      renewal = null
      adopted.notify()
      services.update(own)
      recheck()
    },
  }
}
