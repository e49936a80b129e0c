import { setImmediate as nextTurn } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import {
  type FoundedAuthority,
  IdentityError,
  observePresented,
  parseCertificateChain,
  type RootObservation,
  rotationRootsOf,
} from '@leastwise/identity'
import { observePeer, systemVerifier } from '@leastwise/identity/node'
import type { ManagerComponents } from '../../ports/parts.ts'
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
      // Closed sockets are removed here so that `fresh` cannot grow without limit. While a rotation waits for old join
      // tokens to expire, nothing may read `fresh` for days.
      fresh.delete(socket)
    })
    if (requireFoundedAuthority(store.state()).rotation === null) fresh.clear()
  }

  /**
   * Returns the roots that peers presented since the last call. After the rotation's target has changed, it checks all
   * open connections.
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
      // The current root has expired or is not valid yet, so this manager's own chain is left out. The new root will
      // issue its next certificate.
      if (!(error instanceof IdentityError)) throw error
      return seen
    }
  }

  return { saw, presented }
}
