// Keeps the long polls that wait for a change. A poll is woken by a change for its node, by a new list of evictions, or
// by its deadline. In a large fleet, new lists are announced with pauses, but an evicted node is always woken at once.
//
// After a heartbeat, which tells the worker that nothing has changed, a poll restarts with a new deadline.
//
// To announce a list is to wake all waiting polls for it. Lists have rising numbers. `memory` is what the CA of this
// process knows without reading its store.

import { createDeadline, type JoinedSignal, onAbort, readMonotonic } from '@leastwise/base'
import type { ServerParts } from '../state/server-parts.ts'

// Limit: wait of `secrets.assignments` for a change.
// Beyond it: it answers without a change. Calls that begin in the same second end together.
const WAIT_MS = 10_000
/** The polls that begin within this time share a deadline, and so one read of each store. */
const SHARE_MS = 1000
// Limit: waiting calls of `secrets.assignments` for one node. Beyond it: a further call answers at once.
const MAX_WAITING_CALLS = 4
/** A new list costs one response for each node. So in a large fleet, the evictions of some time share that response. */
// Limit: waiting workers that get each list of evictions at once.
// Beyond it: the next list waits 2 ms for each worker, and at most until the poll ends.
const MAX_UNPACED_NODES = 50
const PAUSE_MS_PER_NODE = 2
/**
 * While at most this many nodes are waiting, each poll reads the stores before it waits. In a test with fake timers,
 * nothing else would read them.
 */
const MAX_EAGER_NODES = 4

interface Poll extends Disposable {
  /** Whether its time is up, its client has left, or the block closes. */
  readonly isOver: () => boolean
  /** Resolves when the poll is next woken. */
  readonly woken: () => Promise<void>
  /**
   * Whether it may get a new deadline, which only the newest poll of a node may. A worker sends one poll at a time, so
   * an older one has probably lost its connection. Such polls would add up to `MAX_WAITING_CALLS`, and the live poll of
   * the node could then no longer wait.
   */
  readonly mayRestart: () => boolean
  readonly restart: () => void
}

export interface WaitingPolls {
  /** Returns null if the node has too many waiting polls. */
  readonly add: (nodeId: string, clientLeft: AbortSignal | undefined) => Poll | null
  readonly wake: (nodeIds: Iterable<string>) => void
  /** Whether this list of evictions is so recent that its poll may wait without first reading the stores. */
  readonly isRecent: (listNumber: number) => boolean
}

interface SharedDeadline {
  readonly createdAt: number
  readonly timer: JoinedSignal
  /** The functions that wake its polls. They share one listener, because each heartbeat moves a poll to a new deadline. */
  readonly users: Set<() => void>
}

const isJoinable = ({ createdAt, timer, users }: SharedDeadline, now: number): boolean =>
  users.size > 0 && !timer.signal.aborted && Math.abs(now - createdAt) < SHARE_MS

function createSharedDeadline({ closing, clock }: ServerParts, now: number): SharedDeadline {
  const timer = createDeadline(closing, WAIT_MS, clock)
  const users = new Set<() => void>()
  timer.signal.addEventListener('abort', () => {
    for (const wakePoll of users) wakePoll()
  })
  return { createdAt: now, timer, users }
}

/** The timer of a deadline stops when its last user has left. */
function leaveDeadline({ timer, users }: SharedDeadline, wakePoll: () => void): void {
  users.delete(wakePoll)
  if (users.size === 0) timer[Symbol.dispose]()
}

/** Returns a function that adds a poll to the latest deadline, or to a new one. */
function shareDeadlines(parts: ServerParts): (wakePoll: () => void) => SharedDeadline {
  let latest: SharedDeadline | undefined
  return (wakePoll) => {
    const now = readMonotonic(parts.clock)
    if (latest === undefined || !isJoinable(latest, now)) latest = createSharedDeadline(parts, now)
    latest.users.add(wakePoll)
    return latest
  }
}

/** The waiting polls of each node, oldest first. A poll is kept as the function that wakes it. */
type PollsByNode = Map<string, Set<() => void>>

function wakeNodes(pollsByNode: PollsByNode, nodeIds: Iterable<string>): void {
  for (const nodeId of nodeIds) for (const wakePoll of pollsByNode.get(nodeId) ?? []) wakePoll()
}

/**
 * Announces each new list of evictions until the block closes. In a large fleet, a pause follows each announcement.
 *
 * @returns A function that gives the number of the last list that has woken all nodes.
 */
function announceLists({ memory, closing }: ServerParts, pollsByNode: PollsByNode): () => number {
  let announcedListNumber = memory.listNumber()
  let pauseTimer: NodeJS.Timeout | undefined
  const endPause = (): void => {
    pauseTimer = undefined
    if (announcedListNumber !== memory.listNumber()) announce()
  }
  const announce = (): void => {
    if (pauseTimer !== undefined) {
      // During a pause, only the nodes that may be evicted are woken. `endPause` wakes the others.
      const evictedNodeIds = [...pollsByNode.keys()].filter((nodeId) => memory.isEvicted(nodeId) !== false)
      wakeNodes(pollsByNode, evictedNodeIds)
      return
    }
    announcedListNumber = memory.listNumber()
    // The timer has no `unref`. With a test's manual clock, nothing else would keep the process alive during the pause.
    if (pollsByNode.size > MAX_UNPACED_NODES)
      pauseTimer = setTimeout(endPause, Math.min(pollsByNode.size * PAUSE_MS_PER_NODE, WAIT_MS))
    wakeNodes(pollsByNode, pollsByNode.keys())
  }
  const stopFollowingLists = memory.follow(announce)
  onAbort(closing, stopFollowingLists)
  onAbort(closing, () => clearTimeout(pauseTimer))
  return () => announcedListNumber
}

export function createWaitingPolls(parts: ServerParts): WaitingPolls {
  const { memory, closing } = parts
  const pollsByNode: PollsByNode = new Map()
  const announcedListNumber = announceLists(parts, pollsByNode)
  const joinDeadline = shareDeadlines(parts)

  const add: WaitingPolls['add'] = (nodeId, clientLeft) => {
    const polls = pollsByNode.get(nodeId) ?? new Set()
    if (polls.size >= MAX_WAITING_CALLS) return null
    let resolveWait: (() => void) | undefined
    const wakePoll = (): void => resolveWait?.()
    let deadline = joinDeadline(wakePoll)
    const clientListener = clientLeft && onAbort(clientLeft, wakePoll)
    pollsByNode.set(nodeId, polls.add(wakePoll))
    return {
      isOver: () => deadline.timer.signal.aborted || clientLeft?.aborted === true,
      woken: async () =>
        await new Promise((resolve) => {
          resolveWait = resolve
        }),
      mayRestart: () => !closing.aborted && [...polls].at(-1) === wakePoll,
      restart: () => {
        leaveDeadline(deadline, wakePoll)
        deadline = joinDeadline(wakePoll)
      },
      [Symbol.dispose]: () => {
        leaveDeadline(deadline, wakePoll)
        clientListener?.[Symbol.dispose]()
        polls.delete(wakePoll)
        if (polls.size === 0) pollsByNode.delete(nodeId)
      },
    }
  }
  const isRecent: WaitingPolls['isRecent'] = (listNumber) => {
    const hasManyWaitingNodes = pollsByNode.size > MAX_EAGER_NODES
    // The list must be the last announced one, or a later one that this process already knows.
    return hasManyWaitingNodes && listNumber >= announcedListNumber() && listNumber <= memory.listNumber()
  }
  return { add, wake: (nodeIds) => wakeNodes(pollsByNode, nodeIds), isRecent }
}
