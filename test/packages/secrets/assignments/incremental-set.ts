import type { AssignedTask, AssignmentChange } from '@leastwise/secrets/assignments/assignment-set.ts'
import type { AssignmentSet, Assignments } from 'leastwise/secrets'

const byId = <Item extends { readonly id: string }>(items: readonly Item[]): Map<string, Item> =>
  new Map(items.map((item) => [item.id, item]))

/**
 * Creates the message in which a server sends only the differences between two assignments of a node.
 *
 * @param cursor - The `resultsIn` of the previous message.
 * @returns `null` if nothing has changed.
 */
export function incrementalSet<Task extends AssignedTask>(
  previous: Assignments<Task>,
  next: Assignments<Task>,
  cursor: string,
): AssignmentSet<Task> | null {
  const before = { secrets: byId(previous.secrets), tasks: byId(previous.tasks) }
  const after = { secrets: byId(next.secrets), tasks: byId(next.tasks) }
  const changes: AssignmentChange<Task>[] = []
  for (const secret of next.secrets) {
    const formerSecret = before.secrets.get(secret.id)
    const isUnchanged = formerSecret?.name === secret.name && formerSecret.value.equals(secret.value)
    if (!isUnchanged) changes.push({ action: 'update', item: { kind: 'secret', secret } })
  }
  for (const task of next.tasks)
    if (before.tasks.get(task.id) !== task) changes.push({ action: 'update', item: { kind: 'task', task } })
  for (const { id } of previous.tasks)
    if (!after.tasks.has(id)) changes.push({ action: 'remove', item: { kind: 'task', id } })
  for (const { id } of previous.secrets)
    if (!after.secrets.has(id)) changes.push({ action: 'remove', item: { kind: 'secret', id } })
  if (changes.length === 0) return null
  return { type: 'incremental', appliesTo: cursor, resultsIn: String(Number(cursor) + 1), changes }
}
