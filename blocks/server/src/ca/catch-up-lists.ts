// The frozen protocol lets a worker take a new root only from the list of a running rotation. A worker that has missed
// the rotation and knows only that rule, as in release 0.16, refuses each ordinary list, and asks for a whole list again.
// Such a worker then gets a catch-up list: the present evictions, with the roots of the rotation that it has missed.
//
// The server cannot see which roots a worker has. So its answers take turns: the ordinary list, and then a catch-up list
// for each bridge, the oldest first. A worker that lacks no root ignores the roots of a catch-up list.

import { signList } from '@leastwise/membership/eviction/signed-list.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { bridgesFor } from './bridges.ts'
import { authorityOf } from './ca-events.ts'
import type { CaLog } from './ca-log.ts'
import { wholeListOf } from './list-history.ts'
import { type ListSigners, listHeadOf } from './list-signer.ts'

/** Answers a node's request for a list. It returns null if the node should get the ordinary list. */
export type CatchUpList = (nodeId: string, wantsWholeList: boolean) => Promise<string | null>

export function createCatchUpLists(log: CaLog, signers: ListSigners): CatchUpList {
  /** How often in a row each returned worker has asked for a whole list. */
  const requestCounts = new Map<string, number>()
  return async (nodeId, wantsWholeList) => {
    const state = log.state()
    const times = log.times()
    const node = nodeOf(state.members, nodeId)
    const bridges = bridgesFor(state, { role: 'worker', node, isReturning: false }, times)
    if (!wantsWholeList || bridges.length === 0) {
      requestCounts.delete(nodeId)
      return null
    }
    const requestCount = requestCounts.get(nodeId) ?? 0
    requestCounts.set(nodeId, requestCount + 1)
    // The first turn is beyond the oldest bridge, and stands for the ordinary list.
    const index = bridges.length - (requestCount % (bridges.length + 1))
    const bridge = bridges[index]
    if (bridge === undefined) return null

    const { certificate: newRoot } = bridges[index - 1] ?? authorityOf(state).roots[0]
    const entries = wholeListOf({ book: state.book, roots: bridge.certificate + newRoot + bridge.crossSigned })
    const signer = await signers.bridgedSignerFor(state, bridges, times.now)
    return Buffer.from(await signList(listHeadOf(state, times.now, 0), entries, signer)).toString('base64')
  }
}
