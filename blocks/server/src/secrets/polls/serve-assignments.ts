// Serves the requests of workers. This file decides when a long poll is answered, and `build-answer.ts` decides what
// the answer has.
//
// A poll waits until the node's view (its tasks and the versions of its secrets) or the list of evictions changes. Its
// `after` says what the worker has, by repeating one of two texts of the last answer:
//
// - `tag` has the hash of the view, and the number of the list.
// - `held` has the start of that hash, the number, and also the list's mark, which names the exact version of the list.
//
// A receipt is a poll with `isApplied`: the worker says that its files have the current values. A new receipt causes
// the audit event `secrets-received`.
//
// A heartbeat tells the worker that nothing has changed, and keeps its request open. A worker also reports its ended
// and blocked tasks here.

import { LINK_VERSION, type SecretsLink } from '@leastwise/protocol/links/block-links.ts'
import { encodeAnswer } from '@leastwise/secrets/wire/answer.ts'
import { hasTasks, touchedNodes } from '../state/secrets-state.ts'
import type { Secrets } from '../state/secrets-types.ts'
import type { ServerParts } from '../state/server-parts.ts'
import { readServiceGrants } from '../state/service-grants.ts'
import { type AnswerParts, buildAnswer } from './build-answer.ts'
import { createDeliveryEvents } from './delivery-events.ts'
import { holdsView, listMarkOf, listNumberOf, type PollRequest } from './poll-request.ts'
import { takeBlocked, takeEnded } from './task-reports.ts'
import { createViewCache } from './view-cache.ts'
import { createWaitingPolls, type WaitingPolls } from './waiting-polls.ts'

interface PollParts extends AnswerParts {
  readonly polls: WaitingPolls
}

/** A worker may send a value of any type. */
const textOf = (field: unknown): string | undefined => (typeof field === 'string' ? field : undefined)

/**
 * Whether this process knows of no change for the node. Its poll then waits first, and reads the stores afterwards,
 * which saves one read of each store. `memory` is what the CA knows without a read, and `stored` has the secrets.
 */
function isQuiet({ memory, stored, polls, views, deliveries }: PollParts, request: PollRequest): boolean {
  const node = memory.node(request.nodeId) ?? null
  // `currentUntil` is the last time at which the state was known to be current. It is infinite while the store works.
  const isStoreFailing = stored.currentUntil() !== Infinity
  if (node === null || isStoreFailing) return false
  // The worker must have the last list that was announced to all nodes, or a later one. While only a few nodes are
  // waiting, `isRecent` is always false, so each poll reads first.
  if (!polls.isRecent(listNumberOf(request))) return false
  const view = views.viewFor(stored.state(), request, node.zone)
  // A worker that has slept may hold an expired list. `held` shows that by the list's mark. A plain `tag` has no mark,
  // so this check skips it.
  const isPlainTag = request.after.startsWith(view.hash)
  if (!isPlainTag && !memory.isFresh(listMarkOf(request))) return false
  // A new receipt must not wait for its event, or the next change would make the receipt outdated.
  return holdsView(request, view) && !deliveries.isNewReceipt(request, view)
}

/** Answers when the node has news, or when the poll's time is over. After a heartbeat, that time begins again. */
async function answerPoll(
  parts: PollParts,
  request: PollRequest,
  clientLeft?: AbortSignal,
  sendHeartbeat?: () => boolean,
): Promise<string> {
  const { nodeId, after } = request
  // A worker that has nothing yet gets its answer at once. So does a node with too many waiting polls.
  using poll = after === '' ? null : parts.polls.add(nodeId, clientLeft)
  if (poll === null) return encodeAnswer(nodeId, await buildAnswer(parts, request))
  for (let hasWaited = false; ; hasWaited = true) {
    // The wait begins before the read, so that no change between the two is missed.
    const woken = poll.woken()
    const needsRead = hasWaited || poll.isOver() || !isQuiet(parts, request)
    if (needsRead) {
      // Only a poll that has just arrived is a receipt. During its wait, the worker may restart and lose its files.
      const answer = await buildAnswer(parts, hasWaited ? { ...request, isApplied: false } : request)
      const hasNews = answer.tag !== after && answer.held !== after
      if (hasNews) return encodeAnswer(nodeId, answer)
      if (poll.isOver()) {
        // Only `held` proves that the worker has this very list. With a plain `tag`, it needs the response.
        const needsNoResponse = answer.held === after && poll.mayRestart()
        const hasSentHeartbeat = needsNoResponse && sendHeartbeat?.() === true
        if (!hasSentHeartbeat) return encodeAnswer(nodeId, answer)
        poll.restart()
      }
    }
    await woken
  }
}

/** After each change, wakes the polls of the nodes that it concerns, and forgets the nodes that have no task left. */
function followChanges({ stored, polls, views, deliveries }: PollParts): void {
  let seenState = stored.state()
  stored.listen(() => {
    const nodeIds = touchedNodes(seenState, stored.state())
    seenState = stored.state()
    for (const nodeId of nodeIds) {
      if (hasTasks(seenState, nodeId)) continue
      deliveries.forget(nodeId)
      views.forget(nodeId)
    }
    polls.wake(nodeIds)
  })
}

/** Creates `link` for the route of `serveHttps`, and the method `assignments` for an application's own transport. */
export function serveAssignments(server: ServerParts): Pick<Secrets, 'assignments'> & { readonly link: SecretsLink } {
  const { ca, stored } = server
  const parts: PollParts = {
    ...server,
    polls: createWaitingPolls(server),
    deliveries: createDeliveryEvents(server),
    views: createViewCache(stored.state),
  }
  followChanges(parts)

  const answer: SecretsLink['answer'] = async (nodeId, message, signal, from, sendHeartbeat) => {
    const { after, cursor, applied, blocked, ended, exitCodes } = message
    // A fault of the machine has kept the `blocked` tasks from starting. They keep their grants.
    if (Array.isArray(blocked)) await takeBlocked(parts, nodeId, blocked)
    if (Array.isArray(ended)) {
      // This request is no poll. It releases the tasks that have finished.
      await takeEnded(parts, nodeId, ended, exitCodes)
      return '{}'
    }
    const request = { nodeId, after: textOf(after) ?? '', cursor: textOf(cursor), isApplied: applied === true, from }
    return await answerPoll(parts, request, signal, sendHeartbeat)
  }
  return {
    link: {
      version: LINK_VERSION,
      clusterId: ca.clusterId,
      answer,
      sync: stored.sync,
      serviceOf: readServiceGrants(server),
    },
    assignments: async (peer, after) => {
      const { nodeId, clusterId } = Object(peer) as Partial<typeof peer>
      if (typeof nodeId !== 'string' || clusterId !== ca.clusterId)
        throw new TypeError(
          'secrets.assignments: peer is not a node of the same CA; give the result of identity.peerOf(request)',
        )
      return await answerPoll(parts, { nodeId, after: textOf(after) ?? '' })
    },
  }
}
