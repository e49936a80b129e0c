// Decides which value a task reads from a hold. A task gets only values of the secrets that its grant names. A task
// with a pinned value gets only that one, and never the value that the other tasks share. `value-id.ts` explains
// the ids of values.

import type { AssignedTask } from '../assignments/assignment-set.ts'
import { pinnedValueId, rotationValueIds, secretIdOf } from '../assignments/value-id.ts'
import type { GrantReference } from '../reference.ts'
import type { HeldValue, HoldState } from './hold-state.ts'

type State = HoldState<AssignedTask>

/** Returns the value that a task gets for an id, or `undefined` if it is missing or not granted to the task. */
export function findTaskValue(state: State, grant: AssignedTask, valueId: string): HeldValue | undefined {
  const wantsCurrentValue = grant.secretIds.includes(valueId)
  const grantedId = wantsCurrentValue ? valueId : findRotatingSecret(grant, valueId)
  if (grantedId === undefined) return undefined

  const pinnedValue = valueOfSecret(state, grantedId, pinnedValueId(grantedId, grant.id))
  // A task with a pinned value takes no part in the rotation of the shared value.
  if (pinnedValue !== undefined) return wantsCurrentValue ? pinnedValue : undefined

  const sharedValue = wantsCurrentValue ? state.values.get(valueId) : valueOfSecret(state, grantedId, valueId)
  if (isPinDisplaced(state, grant.id, grantedId, sharedValue?.version)) return undefined
  return sharedValue
}

/** Returns `db` for the id `db.next` or `db.previous`, if `db` is granted. */
const findRotatingSecret = (grant: AssignedTask, valueId: string): string | undefined =>
  grant.secretIds.find((secretId) => rotationValueIds(secretId).includes(valueId))

/** Returns a value only if it belongs to this secret. The id `db.next` could also be that of another task's secret. */
function valueOfSecret(state: State, secretId: unknown, valueId: string): HeldValue | undefined {
  const heldValue = state.values.get(valueId)
  // An id from plain JavaScript may be a number.
  return heldValue?.secretId === String(secretId) ? heldValue : undefined
}

/**
 * Whether the task's pinned value cannot arrive, because another secret has the id `SECRET.TASK`. A shared value of
 * another version is then no substitute.
 */
function isPinDisplaced(state: State, taskId: string, secretId: unknown, sharedVersion?: number): boolean {
  const { references } = state.tasks.get(taskId) as { readonly references?: unknown }
  const pinsOtherVersion = (reference?: GrantReference): boolean => {
    const wantedVersion = reference?.version ?? sharedVersion
    return reference?.secretId === secretId && wantedVersion !== sharedVersion
  }
  const ownerOfPinnedId = (): string | undefined =>
    secretIdOf(
      pinnedValueId(String(secretId), taskId),
      (otherSecretId) => state.taskCounts.has(otherSecretId),
      (otherTaskId) => state.listedSecrets.get(otherTaskId),
    )
  const needsOtherVersion = Array.isArray(references) && references.some(pinsOtherVersion)
  return needsOtherVersion && ownerOfPinnedId() !== String(secretId)
}
