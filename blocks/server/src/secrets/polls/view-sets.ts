// Turns the view of a node into the assignment set that is sent to it. Each value in a set belongs to a secret of that
// view. So whatever cursor a worker sends, an incremental set has no value that its complete set lacks.
//
// A view lists the tasks and the versions of secrets that a node should hold, without values. A set adds the values. A
// cursor is the hash of the view that the worker says it holds.

import {
  type AssignmentChange,
  type AssignmentSet,
  completeSet,
} from '@leastwise/secrets/assignments/assignment-set.ts'
import { partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import type { SecretsState } from '../state/secrets-state.ts'
import type { NodeView } from './node-view.ts'

const idsOf = (items: readonly { readonly id: string }[]): readonly string[] => items.map(({ id }) => id)

/** Returns the items whose key is not in `others`. */
function difference<Item>(items: readonly Item[], others: readonly Item[], key: keyof Item): readonly Item[] {
  // Successive views share most objects at both ends of their lists, so only the middle is compared by key.
  const shorterLength = Math.min(others.length, items.length)
  let sharedHead = 0
  while (sharedHead < shorterLength && others[sharedHead] === items[sharedHead]) sharedHead += 1
  let sharedTail = 0
  while (sharedHead + sharedTail < shorterLength && others.at(-1 - sharedTail) === items.at(-1 - sharedTail))
    sharedTail += 1
  const middleOf = (list: readonly Item[]): readonly Item[] => list.slice(sharedHead, list.length - sharedTail)

  const otherKeys = new Set(middleOf(others).map((item) => item[key]))
  return middleOf(items).filter((item) => !otherKeys.has(item[key]))
}

function setWithValues(
  state: SecretsState,
  tasks: NodeView['tasks'],
  secretIds: readonly string[],
): AssignmentSet<SentTask> {
  const allSecrets = partsOf(state.catalogue).secrets
  const storedSecrets = secretIds.flatMap((id) => allSecrets.get(id) ?? [])
  // `createdAt` is left out. It tells two secrets with the same id apart, and `openSecrets` never reuses an id.
  const secrets = storedSecrets.map(({ id, name, value, valueVersion }) => ({ id, name, value, valueVersion }))
  return completeSet({ secrets, tasks })
}

const removalOf = (kind: 'secret' | 'task', id: string): AssignmentChange<SentTask> => ({
  action: 'remove',
  item: { kind, id },
})

/** Returns all tasks and values of a view. `state` must be the state of that view. */
export const completeSetOf = (state: SecretsState, view: NodeView): AssignmentSet<SentTask> =>
  setWithValues(state, view.tasks, idsOf(view.secrets))

/** Returns the tasks and the values of `view` that a worker lacks. Without a held view, it lacks all. */
export const newsOf = (view: NodeView, heldView?: NodeView): Pick<NodeView, 'secrets' | 'tasks'> => ({
  tasks: difference(view.tasks, heldView?.tasks ?? [], 'id'),
  secrets: difference(view.secrets, heldView?.secrets ?? [], 'versionedId'),
})

/** Returns the changes that lead from the view that a worker holds to `view`. `state` must be the state of `view`. */
export function incrementalSetOf(state: SecretsState, heldView: NodeView, view: NodeView): AssignmentSet<SentTask> {
  const { tasks: newTasks, secrets: changedSecrets } = newsOf(view, heldView)
  // A new task gets all its values, because the worker wipes those of a finished task by itself.
  const sentSecretIds = new Set([...idsOf(changedSecrets), ...newTasks.flatMap(({ secretIds }) => secretIds)])
  const changes = [
    ...setWithValues(state, newTasks, [...sentSecretIds]).changes,
    ...difference(heldView.tasks, view.tasks, 'id').map(({ id }) => removalOf('task', id)),
    ...difference(heldView.secrets, view.secrets, 'id').map(({ id }) => removalOf('secret', id)),
  ]
  return { type: 'incremental', appliesTo: heldView.hash, resultsIn: view.hash, changes }
}
