import { inspectSecret } from '@leastwise/secrets'
import type { ClusterCommand, ClusterEvent, ClusterState } from './cluster-state.ts'

type ReceiptsStatePartCommand = Extract<ClusterCommand, { readonly part: 'receipts' }>

/**
 * Returns the commands that record a receipt for each event that grants a version of a secret.
 *
 * @param state - The state after the events.
 */
export const buildReceiptCommands = (
  { secrets }: ClusterState,
  events: readonly ClusterEvent[],
): readonly ReceiptsStatePartCommand[] =>
  events.flatMap((change): readonly ReceiptsStatePartCommand[] => {
    if (change.part === 'tasks' && change.event.type === 'task-created') {
      const { id: taskId, nodeId, createdAt: now, secrets: references } = change.event.task
      return references.map(({ secretId, name: secret, version: pinned }) => {
        const version = pinned ?? inspectSecret(secrets, secretId)?.valueVersion ?? 1
        const granted = { secretId, secret, version, pinned: pinned !== undefined }
        return { part: 'receipts', command: { type: 'grant', ...granted, taskId, nodeId, now } }
      })
    }
    if (change.part !== 'secrets' || change.event.type !== 'value-updated') return []
    const { id: secretId, valueVersion: version, at: now } = change.event
    const secret = inspectSecret(secrets, secretId)?.name ?? ''
    return [{ part: 'receipts', command: { type: 'grant', secretId, secret, version, pinned: false, now } }]
  })
