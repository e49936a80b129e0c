import { setImmediate as nextTurn } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { rotationRootsOf } from '@leastwise/membership/rotation/bundles.ts'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { RootObservation } from '@leastwise/membership/rotation/rotation-messages.ts'
import { observePeer } from '@leastwise/swarm/node/phased-rotation/observe-peer.ts'
import { observePresented } from '@leastwise/swarm/phased-rotation/observe.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'

/**
 * The number of connections that are checked in one turn of the event loop. Each needs one or two signature
 * verifications, which take some tenths of a millisecond.
 */
const SOCKETS_PER_EVENT_LOOP_TURN = 8

/** Tracks the open connections, and finds the root to which each peer's certificate chains. */
export function watchPresentedRoots({
  clusterId,
  store,
  keys,
  now,
}: Pick<ManagerComponents, 'clusterId' | 'keys' | 'now' | 'store'>) {
  const open = new Set<TLSSocket>()
  const fresh = new Set<TLSSocket>()
  let aim = 0

  const saw = (socket: TLSSocket): void => {
    if (open.has(socket)) return
    open.add(socket)
    fresh.add(socket)
    socket.once('close', () => {
      open.delete(socket)
      // `fresh` holds the sockets that have not been checked yet. Closed sockets are removed from it, so that it cannot
      // grow without limit. While a rotation waits for old join tokens to expire, days can pass without a check.
      fresh.delete(socket)
    })
    if (requireFoundedAuthority(store.state()).rotation === null) fresh.clear()
  }

  /**
   * Returns the roots to which the certificates of peers chain. Checks only the connections that have opened since the
   * last call. If the rotation's target root has changed, checks all open connections.
   */
  const presented = async (authority: FoundedAuthority): Promise<readonly RootObservation[]> => {
    const sockets = [...(authority.rotation?.aim === aim ? fresh : open)]
    fresh.clear()
    aim = authority.rotation?.aim ?? 0
    const trust = { roots: rotationRootsOf(authority), clusterId, now: now() }
    const seen: RootObservation[] = []
    for (const [at, socket] of sockets.entries()) {
      // Yields to the event loop. After a change of the target root there may be thousands of sockets to check, and
      // nodes still need answers.
      if (at % SOCKETS_PER_EVENT_LOOP_TURN === SOCKETS_PER_EVENT_LOOP_TURN - 1) await nextTurn()
      try {
        const observed = observePeer(socket, trust)
        if (observed !== null) seen.push(observed)
      } catch {
        // The connection has closed meanwhile.
      }
    }
    const own = parseCertificateChain(keys.identity().certificateChain ?? '')
    try {
      return [...seen, observePresented(own, { ...trust, verifier: systemVerifier })]
    } catch (error) {
      // This manager's own certificate chain fails the verification if the current root has expired or is not valid
      // yet. The chain is then left out of the result. The new root will issue this manager's next certificate.
      if (!(error instanceof IdentityError)) throw error
      return seen
    }
  }

  return { saw, presented }
}
