// Chooses a Unix user id for a task, so that tasks cannot read each other's files or signal each other's processes.

import { randomInt } from 'node:crypto'
import { toNumber } from '@leastwise/base'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'

/** A range of `count` numbers, starting at `first`, that tasks get as their user id and group id. */
export interface UserRange {
  readonly first: number
  readonly count: number
}

/**
 * The default range of user ids for {@link allocateTaskUser}. It is above the ids that distributions, container engines
 * and SSSD (up to 2,000,200,000) assign, and below 2^31.
 */
export const TASK_USER_RANGE: UserRange = { first: 2_000_210_000, count: 65_536 }

/**
 * The range of {@link drawTaskUser}. It is above {@link TASK_USER_RANGE}, and above the ids that directory services
 * generate. It is below 2^31, because some programs treat a user id as a signed number.
 */
const DRAWN_RANGE: UserRange = { first: 2_000_300_000, count: 147_000_000 }

/**
 * Returns the lowest free number in `range`, for use as the uid and gid of a new task. Separate users keep tasks from
 * accessing each other's files and processes.
 *
 * It does not coordinate with other workers on the machine, and reuses a number as soon as it is free. For tasks that
 * do not trust each other, use {@link drawTaskUser}.
 *
 * @param taken - The user ids of the tasks that are running.
 * @throws {@link SecretsError} `ISOLATION_UNAVAILABLE` if all numbers of the range are taken.
 */
export function allocateTaskUser(taken: ReadonlySet<number>, range: UserRange = TASK_USER_RANGE): number {
  const first = toNumber('range.first', range.first)
  const count = toNumber('range.count', range.count)
  for (let id = first; id < first + count; id += 1) if (!taken.has(id)) return id
  throw unavailable('every uid for tasks is in use; end some tasks or widen the range')
}

/**
 * Picks a random user id for one task, out of 147 million. So it is very unlikely that a task of another worker, or a
 * later task, gets the same id and can access this task's processes or files. When the task has ended,
 * {@link startTask} kills all processes that still run under this id.
 */
export function drawTaskUser(): number {
  return DRAWN_RANGE.first + randomInt(DRAWN_RANGE.count)
}

/** Whether a user id is in the range of {@link drawTaskUser}. */
export const isDrawn = (uid: number): boolean =>
  Number.isSafeInteger(uid) && uid >= DRAWN_RANGE.first && uid < DRAWN_RANGE.first + DRAWN_RANGE.count
