// Releases orphans, so that the application can grant them to another node. An orphan is a task whose node is evicted,
// or is temporary and has stayed expired. A node that is only missing from a restored CA keeps its tasks.
//
// This is a cleanup. An evicted node gets no value even before it, because each answer asks the CA.
//
// A temporary node is a machine that may disappear without notice, such as a CI job. After its certificate has expired,
// it has `RETURN_MS` to return, that is, to get a new one. That time is called its wait.
//
// `memory` is what the CA of this process knows without reading its store.

import { AsyncResource } from 'node:async_hooks'
import { clearTimeout as clearTimer, setTimeout as setTimer } from 'node:timers'
import { onAbort, readMonotonic } from '@leastwise/base'
import { partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { endTasks, orphaned, type TaskEnd } from './end-tasks.ts'
import type { SecretsState } from './secrets-state.ts'
import type { ServerParts } from './server-parts.ts'

/** More releases in one commit would stall the event loop. */
// Limit: grants of evicted nodes that one write releases.
// Beyond it: more writes follow. A permanent node that merely expires keeps its grants.
const TASKS_PER_COMMIT = 512
/** A search reads all nodes with tasks. So among many nodes, the evictions of some time share one search. */
const NODES_PER_MS_OF_PAUSE = 16
/** After an outage, each temporary node has expired, and needs time to return. */
// Limit: time for which an expired temporary node keeps its grants.
// Beyond it: a restart, a failure of the storage, or its own attempt to renew starts it again.
const RETURN_MS = 300_000
const CHECK_EVERY_MS = 5000

/**
 * Releases the grants that the gone nodes have at the start of this call. Later grants stay. Otherwise this would loop
 * for ever if a listener of `task-ended` granted the task to the same node again.
 */
async function releaseTasksOf({ stored, emit }: ServerParts, isGone: (nodeId: string) => boolean): Promise<void> {
  const grantIdsAtStart = stored.state().grantIds
  const orphansIn = ({ catalogue, grantIds }: SecretsState): readonly TaskEnd[] => {
    const ends: TaskEnd[] = []
    for (const [nodeId, tasks] of partsOf(catalogue).tasksByNode.entries()) {
      if (!isGone(nodeId)) continue
      for (const [taskId] of tasks.entries()) {
        const isSameGrant = grantIds.get(taskId) === grantIdsAtStart.get(taskId)
        if (isSameGrant) ends.push(orphaned({ taskId, nodeId }))
        if (ends.length === TASKS_PER_COMMIT) return ends
      }
    }
    return ends
  }
  while (orphansIn(stored.state()).length > 0) await endTasks(stored, emit, orphansIn)
}

/**
 * Begins a wait for each newly expired node, and ends that of each node that has returned.
 *
 * @returns The nodes whose wait is over.
 */
function advanceWaits(
  expiredSince: Map<string, number>,
  expiredIds: ReadonlySet<string>,
  now: number,
): ReadonlySet<string> {
  for (const nodeId of expiredSince.keys()) if (!expiredIds.has(nodeId)) expiredSince.delete(nodeId)
  const goneIds = new Set<string>()
  for (const nodeId of expiredIds) {
    const since = expiredSince.get(nodeId) ?? now
    const isGone = now - since >= RETURN_MS
    if (isGone) goneIds.add(nodeId)
    // A gone node begins a new wait, so that a task that the application grants to it later is not released at once.
    expiredSince.set(nodeId, isGone ? now : since)
  }
  return goneIds
}

/**
 * Returns a check that releases the grants of the temporary nodes that stay expired. It rejects if a store fails.
 *
 * @param expiredSince - When this process has first seen each of them as expired.
 */
function createExpiryCheck(parts: ServerParts, expiredSince: Map<string, number>): () => Promise<void> {
  const { ca, memory, stored, clock } = parts
  let storeFailureCount = memory.failures()
  // After a large step of the clock, the CA may forget a node during its wait. That node still counts as expired.
  const isExpired = (nodeId: string): boolean =>
    memory.isExpired?.(nodeId) === true || (expiredSince.has(nodeId) && memory.node(nodeId) === null)
  return async () => {
    // Only a CA with the option `temporary` has `isExpired`.
    if (memory.isExpired === undefined) return
    const nodeIds = Array.from(partsOf(stored.state().catalogue).tasksByNode.entries(), ([nodeId]) => nodeId)
    const firstExpiredId = nodeIds.find(isExpired)
    // No node can return while a store is down. So the stores of the CA and of the secrets are read, and a failure ends
    // this check. The results are not needed. The CA's read also finds a renewal at another server.
    if (firstExpiredId !== undefined) await Promise.all([ca.node(firstExpiredId), stored.sync()])
    // A failed write of the CA, as on a full disk, may have been the renewal of such a node. So each wait begins again.
    if (storeFailureCount !== memory.failures()) expiredSince.clear()
    storeFailureCount = memory.failures()

    const now = readMonotonic(clock)
    const expiredIds = new Set(firstExpiredId === undefined ? [] : nodeIds.filter(isExpired))
    const goneIds = advanceWaits(expiredSince, expiredIds, now)
    if (goneIds.size > 0) await releaseTasksOf(parts, (nodeId) => goneIds.has(nodeId) && isExpired(nodeId))
  }
}

/** Returns a function that requests a search. Requests during a search or its pause share the next one. */
function paceSearches({ stored, closing }: ServerParts, search: () => Promise<void>): () => void {
  let isSearching = false
  let isSearchRequested = false
  const searchWhileRequested = async (): Promise<void> => {
    while (isSearchRequested && !closing.aborted) {
      isSearchRequested = false
      await search()
      const nodeCount = partsOf(stored.state().catalogue).tasksByNode.size
      const pauseMs = Math.floor(nodeCount / NODES_PER_MS_OF_PAUSE)
      if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs).unref())
    }
    isSearching = false
  }
  return () => {
    isSearchRequested = true
    if (isSearching) return
    isSearching = true
    void searchWhileRequested()
  }
}

/**
 * Releases orphans now, after each new list of evictions, and every few seconds.
 *
 * @returns A function that releases the tasks of evicted nodes at once. It never rejects.
 */
export function releaseOrphans(parts: ServerParts): () => Promise<void> {
  const { memory, closing } = parts
  const expiredSince = new Map<string, number>()
  /** A failed read or write shows that a store is down. No node can renew then, so that time must not count. */
  const restartWaits = (): void => expiredSince.clear()
  // Nobody has asked for such a release. So its events must not get the async context of the call that happened to read
  // the eviction, and `bind` gives them that of `openSecrets`.
  const releaseEvicted = AsyncResource.bind(
    async (): Promise<void> =>
      await releaseTasksOf(parts, (nodeId) => memory.isEvicted(nodeId) === true).catch(restartWaits),
  )
  // An application's own object in place of the CA reports no evictions, so there is nothing to watch.
  if (!memory.isLive) return releaseEvicted

  const requestSearch = paceSearches(parts, releaseEvicted)
  const checkExpiries = createExpiryCheck(parts, expiredSince)
  const check = async (): Promise<void> => {
    // A release may have failed, and a grant may have raced with an eviction. No evicted node gets a value meanwhile.
    requestSearch()
    await checkExpiries().catch(restartWaits)
    if (!closing.aborted) timer.refresh()
  }
  // With the global `setTimeout`, an application's test that runs all its fake timers would never end.
  const timer = setTimer(() => void check(), CHECK_EVERY_MS).unref()
  onAbort(closing, () => clearTimer(timer))
  const stopFollowingLists = memory.follow(requestSearch)
  onAbort(closing, stopFollowingLists)
  requestSearch()
  return releaseEvicted
}
