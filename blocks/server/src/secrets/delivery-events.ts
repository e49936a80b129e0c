// Emits the audit events `secrets-sent` and `secrets-received`. Both list all secrets of the node, also if the response
// has only the changes. A receipt is a poll in which the worker says that its files have the current values.
//
// A view lists the tasks and the versions of secrets that a node should hold. Its hash changes with them.

import type { NodeView } from './node-view.ts'
import { holdsView, type PollRequest } from './poll-request.ts'
import { hasTasks } from './secrets-state.ts'
import type { ServerParts } from './server-parts.ts'

export interface DeliveryEvents {
  /** Whether this poll is a receipt that has had no event yet. Call it only if the worker holds the view. */
  readonly isNewReceipt: (request: PollRequest, view: NodeView) => boolean
  /** Emits that the values of this view are about to leave, or that they have arrived. */
  readonly report: (request: PollRequest, view: NodeView) => void
  readonly forget: (nodeId: string) => void
}

export function createDeliveryEvents({ stored, emit }: ServerParts): DeliveryEvents {
  /** For each node, the hash of the view in its last receipt. The entry is dropped when values are sent again. */
  const confirmedHashes = new Map<string, string>()
  const needsEvents = (view: NodeView): boolean => emit !== undefined && view.secrets.length > 0

  const isNewReceipt: DeliveryEvents['isNewReceipt'] = ({ nodeId, isApplied }, view) =>
    needsEvents(view) && isApplied === true && confirmedHashes.get(nodeId) !== view.hash

  const emitFor = (event: 'secrets-received' | 'secrets-sent', { nodeId, from }: PollRequest, view: NodeView): void => {
    const secrets = view.secrets.map(({ name, version }) => ({ name, version }))
    emit?.({ event, nodeId, secrets, from })
  }
  const report: DeliveryEvents['report'] = (request, view) => {
    if (!needsEvents(view)) return
    const { nodeId } = request
    if (!holdsView(request, view)) {
      confirmedHashes.delete(nodeId)
      emitFor('secrets-sent', request, view)
    } else if (isNewReceipt(request, view)) {
      // `forget` is called when a node loses its last task. An entry that is added after that would stay for ever.
      if (hasTasks(stored.state(), nodeId)) confirmedHashes.set(nodeId, view.hash)
      emitFor('secrets-received', request, view)
    }
  }
  return { isNewReceipt, report, forget: (nodeId) => void confirmedHashes.delete(nodeId) }
}
