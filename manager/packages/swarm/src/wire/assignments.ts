import { create } from '@bufbuild/protobuf'
import {
  AssignmentAction,
  AssignmentChangeSchema,
  type AssignmentsMessage,
  AssignmentsMessageSchema,
  AssignmentsType,
  type AssignmentChange as WireChange,
} from '../gen/docker/swarmkit/v1/dispatcher_pb.ts'
import type { AssignmentChange, AssignmentSet, UnreadableItem } from '../task.ts'
import { sortForApplying } from './assignment-order.ts'
import { isId, malformedFieldError, validateIdField, validateTextField } from './fields.ts'
import { decodeSecret, decodeTask, encodeSecret, encodeTask } from './work.ts'

// Specification: rules of assignments
// - order: A node applies new secrets first, then tasks, then removals. Unknown kinds are ignored.
// - unreadable items: Unreadable tasks and secrets are rejected one by one. So are tasks without a container, and
//   secrets that are templates.
// - unsupported fields: Fields that we do not read (`read_only`, `mounts`, `resources` …) are named in
//   `container.unsupported`. The host decides whether to refuse the task.
// - `desired_state`: up to `ready` a task waits, from `complete` on it ends.
// - reports: Reports can have a message and an error. 4096 characters are kept.
// - versions: A changed secret is sent again under its id. Its label `leastwise.version` counts the versions; a node
//   takes no lower one. A granted value that expires has the label `leastwise.expires`, in epoch milliseconds.
// - zones and services: Zones and services of a secret stand in the task's container label `leastwise.reach`, as a JSON
//   list with an entry for each such secret. A node elsewhere rejects the task.
// - file modes: Bit 16 of a secret file's `mode` says that the task has asked for the mode `0400`. Without it, a
//   container's file with that mode and no owner gets `0444`. Docker engines never get this bit.
// - abilities: A node lists what it can run in its label `leastwise.abilities`, and sends a change with a heartbeat.
//   Only such a node gets the container labels `leastwise.handler` and `leastwise.timeout` (milliseconds). A
//   manager of Leastwise gives no task to a node without this label, whose value is for example `worker programs`.
// - version: A node names the version of its package in its label `leastwise.version`.
// - copies: A worker with the label `leastwise.engine` gets the container label
//   `leastwise.copy`. It is a JSON object, for example with the ids of the volumes that the copy must find.
// - work: A node lists its running copies and the secrets of its own program in its label `leastwise.work`. A manager
//   reads it at the node's first session after a restore. It also reads the ids of the secrets at each other session.
// - ids: `SECRET.TASK` is a value for one task. While a secret is rotated, `SECRET.next` is the other valid value, and
//   after the switch `SECRET.previous`.

function encodeChange(change: AssignmentChange): WireChange {
  if (change.action === 'remove') {
    const { kind, id } = change.item
    // A removal carries only the id, so no secret value is sent to a node that must delete it.
    return create(AssignmentChangeSchema, {
      action: AssignmentAction.REMOVE,
      assignment: { item: { case: kind, value: { id } } },
    })
  }
  const item =
    change.item.kind === 'task'
      ? { case: 'task' as const, value: encodeTask(change.item.task) }
      : { case: 'secret' as const, value: encodeSecret(change.item.secret) }
  return create(AssignmentChangeSchema, { action: AssignmentAction.UPDATE, assignment: { item } })
}

/** Encodes one assignment set, and keeps the order of its changes. */
export function encodeAssignmentSet(set: AssignmentSet): AssignmentsMessage {
  return create(AssignmentsMessageSchema, {
    type: set.kind === 'complete' ? AssignmentsType.COMPLETE : AssignmentsType.INCREMENTAL,
    appliesTo: set.appliesTo,
    resultsIn: set.resultsIn,
    changes: set.changes.map(encodeChange),
  })
}

function decodeChange({ assignment, action }: WireChange): AssignmentChange | null {
  const item = assignment?.item
  // This package does not support configs and volumes, so it skips them.
  if (item?.case === undefined) return null
  if (action === AssignmentAction.REMOVE)
    return { action: 'remove', item: { kind: item.case, id: validateIdField(item.value.id, 'manager', 'removed id') } }
  if (action !== AssignmentAction.UPDATE) throw malformedFieldError('manager', 'assignment action')
  return {
    action: 'update',
    item:
      item.case === 'task'
        ? { kind: 'task', task: decodeTask(item.value) }
        : { kind: 'secret', secret: decodeSecret(item.value) },
  }
}

/**
 * Reads one assignment set, and sorts its changes into the order in which to apply them. Unknown kinds of assignment
 * (configs, volumes) are skipped. An unreadable task or secret affects no other item. The unreadable item is turned
 * into a removal, in case the node already has that item.
 *
 * @throws {@link SwarmError} `MESSAGE_MALFORMED` if the set itself is invalid.
 */
export function decodeAssignmentSet(message: AssignmentsMessage): AssignmentSet {
  if (message.type !== AssignmentsType.COMPLETE && message.type !== AssignmentsType.INCREMENTAL)
    throw malformedFieldError('manager', 'assignment kind')
  const changes: AssignmentChange[] = []
  const unreadable: UnreadableItem[] = []
  for (const change of message.changes) {
    try {
      const read = decodeChange(change)
      if (read !== null) changes.push(read)
    } catch (error) {
      const item = change.assignment?.item
      if (item?.case === undefined) continue
      const { id } = item.value
      unreadable.push({ kind: item.case, id, reason: (error as Error).message })
      if (isId(id)) changes.push({ action: 'remove', item: { kind: item.case, id } })
    }
  }
  return {
    kind: message.type === AssignmentsType.COMPLETE ? 'complete' : 'incremental',
    appliesTo: validateTextField(message.appliesTo, 'manager', 'applies-to mark'),
    resultsIn: validateTextField(message.resultsIn, 'manager', 'results-in mark'),
    changes: sortForApplying(changes),
    ...(unreadable.length === 0 ? {} : { unreadable }),
  }
}
