// Emits the audit events `secrets-sent` and `secrets-received`. The first lists the values in one response, and the
// tasks that get them. The second lists all secrets of the node. A receipt is a poll in which the worker says that its
// files have the current values.
//
// A view lists the tasks and the versions of secrets that a node should hold. Its hash changes with them.

import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import { serviceTermsIn } from '@leastwise/secrets/wire/service-grant.ts'
import type { EventFacts } from '@leastwise/storage/block/block-events.ts'
import { hasTasks } from '../state/secrets-state.ts'
import type { ServerParts } from '../state/server-parts.ts'
import type { NodeView } from './node-view.ts'
import { holdsView, type PollRequest } from './poll-request.ts'
import { newsOf } from './view-sets.ts'

export interface DeliveryEvents {
  /** Whether this poll is a receipt that has had no event yet. Call it only if the worker holds the view. */
  readonly isNewReceipt: (request: PollRequest, view: NodeView) => boolean
  /**
   * Emits that values of this view are about to leave, or that they have arrived.
   *
   * @param heldView - The view from which the response has only the changes, if there is one.
   */
  readonly report: (request: PollRequest, view: NodeView, heldView: NodeView | undefined) => void
  readonly forget: (nodeId: string) => void
}

type SentEvent = Extract<EventFacts, { event: 'secrets-sent' }>

const versionsOf = (secrets: NodeView['secrets']): SentEvent['secrets'] =>
  secrets.map(({ name, version }) => ({ name, version }))

/** Lists the values of a response. A new task gets all its secrets, and a running one only those with a new value. */
function describeSet(view: NodeView, heldView: NodeView | undefined): Required<Pick<SentEvent, 'secrets' | 'tasks'>> {
  const news = newsOf(view, heldView)
  const newTasks = new Set(news.tasks)
  const changedIds = new Set(news.secrets.map(({ id }) => id))
  const isChanged = (secretId: string): boolean => changedIds.has(secretId)
  const sentIdsOf = (task: SentTask): readonly string[] =>
    newTasks.has(task) ? task.secretIds : task.secretIds.filter(isChanged)

  // Most responses only start a task. The running tasks then need no search.
  const candidates = changedIds.size === 0 ? news.tasks : view.tasks
  const recipients = candidates.filter((task) => sentIdsOf(task).length > 0)
  const sentIds = new Set(recipients.flatMap(sentIdsOf))
  const sentSecrets = view.secrets.filter(({ id }) => sentIds.has(id))
  const namesById = new Map(sentSecrets.map(({ id, name }) => [id, name]))
  const tasks = recipients.map((task) => {
    const terms = serviceTermsIn(task)
    const names = sentIdsOf(task).flatMap((id) => namesById.get(id) ?? [])
    return { taskId: task.taskId, ...(terms && { service: terms.service }), secrets: names }
  })
  return { secrets: versionsOf(sentSecrets), tasks }
}

export function createDeliveryEvents({ stored, emit }: ServerParts): DeliveryEvents {
  /** For each node, the hash of the view in its last receipt. The entry is dropped when values are sent again. */
  const confirmedHashes = new Map<string, string>()
  const needsEvents = (view: NodeView): boolean => emit !== undefined && view.secrets.length > 0

  const isNewReceipt: DeliveryEvents['isNewReceipt'] = ({ nodeId, isApplied }, view) =>
    needsEvents(view) && isApplied === true && confirmedHashes.get(nodeId) !== view.hash

  const report: DeliveryEvents['report'] = (request, view, heldView) => {
    if (!needsEvents(view)) return
    const { nodeId, from } = request
    if (!holdsView(request, view)) {
      confirmedHashes.delete(nodeId)
      const sent = describeSet(view, heldView)
      if (sent.tasks.length > 0) emit?.({ event: 'secrets-sent', nodeId, ...sent, from })
    } else if (isNewReceipt(request, view)) {
      // `forget` is called when a node loses its last task. An entry that is added after that would stay for ever.
      if (hasTasks(stored.state(), nodeId)) confirmedHashes.set(nodeId, view.hash)
      emit?.({ event: 'secrets-received', nodeId, secrets: versionsOf(view.secrets), from })
    }
  }
  return { isNewReceipt, report, forget: (nodeId) => void confirmedHashes.delete(nodeId) }
}
