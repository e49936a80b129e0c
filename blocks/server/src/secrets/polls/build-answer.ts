// Builds the answer to one poll. The order of its reads is the security rule:
//
// 1. The secrets are read before the CA. So a value that was put after an eviction cannot reach the evicted node.
// 2. The list of evictions may wait for a KMS. An eviction, a release or a change of zones during that wait still takes
//    tasks away. The call does not begin again, because a busy node would then never get an answer.
//
// A view lists the tasks and the versions of secrets that a node should hold. `tag` and `held` name that view and the
// list of evictions. The worker's next poll repeats one of them, and so says what it already has. After `tag`, the
// worker gets the whole list. After `held`, it can get only the later entries.
//
// `views` is the cache in `view-cache.ts`. Behind it, `node-view.ts` chooses the node's tasks and secrets, and
// `view-sets.ts` adds the values.
//
// `stored` is the state of the secrets, and `memory` is what the CA of this process knows without reading its store.
// The list of evictions has a number, and a mark with which a later list can continue it.

import type { Answer } from '@leastwise/secrets/wire/answer.ts'
import { hasTasks, type SecretsState } from '../state/secrets-state.ts'
import type { ServerParts } from '../state/server-parts.ts'
import type { DeliveryEvents } from './delivery-events.ts'
import { formatHeld, formatTag, holdsView, listMarkOf, type PollRequest } from './poll-request.ts'
import type { ViewCache } from './view-cache.ts'

export interface AnswerParts extends ServerParts {
  readonly views: ViewCache
  readonly deliveries: DeliveryEvents
}

/**
 * Answers a node that the CA does not have, with only the list of evictions. An evicted node finds itself in that list.
 * A node that a restored CA merely lacks sees the null tag, keeps its tasks, and renews its certificate.
 */
async function answerNonMember({ memory }: ServerParts, request: PollRequest): Promise<Answer> {
  const { list } = await memory.readList(listMarkOf(request))
  return { tag: null, evictions: list }
}

/**
 * A temporary node that polls has a valid certificate. If the CA takes the node for expired, a restore has lost that
 * certificate, and each server would soon release the node's tasks. Only a renewal tells all servers that it is alive.
 *
 * A node without tasks gets its ordinary answer. So a node that cannot renew still learns that its tasks are released.
 */
function mustRenewToKeepTasks({ memory }: ServerParts, state: SecretsState, nodeId: string): boolean {
  return memory.isExpired?.(nodeId) === true && hasTasks(state, nodeId)
}

export async function buildAnswer(parts: AnswerParts, request: PollRequest): Promise<Answer> {
  const { ca, memory, stored, views, deliveries } = parts
  const { nodeId } = request
  const state = await stored.sync()
  const node = await ca.node(nodeId)
  if (node === null || mustRenewToKeepTasks(parts, state, nodeId)) return await answerNonMember(parts, request)

  // The number is read first. Otherwise the tag could name a newer list than the worker gets.
  const listNumber = memory.listNumber()
  const { mark, list } = await memory.readList(listMarkOf(request))
  // The node may have been evicted during the wait for the list. If the CA has no memory, it is asked again.
  const isEvicted = memory.isEvicted(nodeId) ?? (await ca.node(nodeId)) === null
  if (isEvicted) return await answerNonMember(parts, request)

  // Nothing may wait from here on, or a release could resolve before its values leave.
  // `viewFor` leaves out the tasks that were withdrawn since `state` was read.
  const view = views.viewFor(state, request, node.zone)
  deliveries.report(request, view, views.baseFor(request, view))
  return {
    tag: formatTag(view, listNumber),
    held: mark === undefined ? undefined : formatHeld(view, mark, listNumber),
    evictions: list,
    set: holdsView(request, view) ? undefined : views.setFor(state, request, view),
  }
}
