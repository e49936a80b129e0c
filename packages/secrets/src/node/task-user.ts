import { randomInt } from 'node:crypto'
import { unavailable } from './system-error.ts'

/** Numbers that tasks get as users and groups of their own, from `first` on. */
export interface UserRange {
  readonly first: number
  readonly count: number
}

/** Above the ranges that distributions, container engines and SSSD (up to 2,000,200,000) give away, below 2^31. */
export const TASK_USER_RANGE: UserRange = { first: 2_000_210_000, count: 65_536 }

/**
 * Numbers of {@link drawTaskUser}: above those of {@link TASK_USER_RANGE} and those that directory services make up, below 2^31 since
 * some programs take a user number for a signed one.
 */
const DRAWN_RANGE: UserRange = { first: 2_000_300_000, count: 147_000_000 }

/**
 * A number that no running task has, to be used as its uid and its gid: users of their own are what keeps tasks out of each other's files and
 * processes.
 *
 * It knows of no other worker on the machine and gives a number again as soon as it is free; {@link drawTaskUser} is for tasks that do not
 * trust each other.
 *
 * @param taken - The numbers of the tasks that run now.
 * @throws {@link SecretsError} `ISOLATION_UNAVAILABLE` when the range is used up.
 */
export function allocateTaskUser(taken: ReadonlySet<number>, range: UserRange = TASK_USER_RANGE): number {
  for (let id = range.first; id < range.first + range.count; id += 1) if (!taken.has(id)) return id
  throw unavailable('every user number for tasks is in use; end some tasks or widen the range')
}

/**
 * Picks a random user id for one task, out of 147 million. No other worker on the machine and no later task has it, so
 * none can access this task's processes or files. When the task has ended, {@link startTask} ends whatever still runs
 * under this id.
 */
export function drawTaskUser(): number {
  return DRAWN_RANGE.first + randomInt(DRAWN_RANGE.count)
}

/** Whether a user number can only have come from {@link drawTaskUser}. */
export const isDrawn = (uid: number): boolean =>
  Number.isSafeInteger(uid) && uid >= DRAWN_RANGE.first && uid < DRAWN_RANGE.first + DRAWN_RANGE.count
