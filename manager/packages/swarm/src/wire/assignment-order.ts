import type { AssignmentChange } from '../task.ts'

const changedItemId = (change: AssignmentChange): string => {
  if (change.action === 'remove') return change.item.id
  return change.item.kind === 'task' ? change.item.task.id : change.item.secret.id
}

/**
 * Returns the sort order of a change. New secrets come before tasks, which may need them. Removed secrets come after
 * tasks.
 */
const applyOrderOf = ({ action, item }: AssignmentChange): number =>
  item.kind === 'task' ? 1 : action === 'update' ? 0 : 2

/**
 * Sorts changes into the order in which a node applies them. Docker's manager may send a task before or after its
 * secrets. The sort is stable. Of two changes to one secret, only the later one is kept.
 */
export function sortForApplying(changes: readonly AssignmentChange[]): readonly AssignmentChange[] {
  const last = new Map<string, AssignmentChange>()
  for (const change of changes) if (change.item.kind === 'secret') last.set(changedItemId(change), change)
  const standing = changes.filter((change) => change.item.kind === 'task' || last.get(changedItemId(change)) === change)
  return [0, 1, 2].flatMap((rank) => standing.filter((change) => applyOrderOf(change) === rank))
}
