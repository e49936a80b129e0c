// Helpers that list, signal and await processes through `/proc`. Any process may end between two calls.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { createBackoff } from '@leastwise/base'
import { parseProcessStat, parseProcessUsers } from '@leastwise/secrets/linux/proc-text.ts'
import { systemCode } from '@leastwise/secrets/node/system-error.ts'
import { isDrawn } from '../isolation/task-user.ts'

const LONGEST_PAUSE_MS = 100

/** Lists, inspects and signals the processes that are visible to this process. */
export interface Processes {
  /** The pid and the user ids of this process. Signals are never sent to them. */
  readonly own: { readonly pid: number; readonly users: readonly number[] }
  readonly list: () => readonly number[]
  /** Reads the file `/proc/PID/NAME`. Returns `null` if the process no longer exists. */
  readonly read: (pid: number, name: string) => string | null
  /** As kill(2), where a negative number means a group. Does nothing if no such process exists. */
  readonly kill: (pid: number, signal: NodeJS.Signals) => void
  readonly pause: (ms: number) => Promise<void>
}

/** Returns the result of `call`, or `null` if the call fails because the process does not exist. */
function orGone<Result>(call: () => Result): Result | null {
  try {
    return call()
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ENOENT' || code === 'ESRCH') return null
    throw error
  }
}

export const systemProcesses: Processes = {
  own: { pid: process.pid, users: [process.getuid?.() ?? 0, process.geteuid?.() ?? 0] },
  list: () =>
    readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .map(Number),
  read: (pid, name) => orGone(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')),
  kill: (pid, signal) => {
    orGone(() => process.kill(pid, signal))
  },
  pause: async (ms) => {
    await pause(ms)
  },
}

/** Returns when a process was started, or `null` if it has ended, even if it is still a zombie. */
export function startOf(processes: Processes, pid: number): number | null {
  const text = processes.read(pid, 'stat')
  if (text === null) return null
  const { state, startedAt } = parseProcessStat(text)
  return state === 'Z' || state === 'X' ? null : startedAt
}

/**
 * Polls `isOver` with growing pauses until it returns true. An exception, for example when no file descriptor is free,
 * counts as false.
 */
export async function until(processes: Processes, isOver: () => boolean): Promise<void> {
  const backoff = createBackoff({ firstMs: 1, maxMs: LONGEST_PAUSE_MS })
  for (;;) {
    try {
      if (isOver()) return
    } catch {
      // Try again after the pause.
    }
    await processes.pause(backoff.next())
  }
}

/**
 * Sends a signal to one process, or to the process group that it leads. Does nothing if the process is gone.
 *
 * @throws RangeError for the pid of this process, and for a pid of 1 or less, with which kill(2) could reach many
 *   processes.
 */
export function sendSignal(
  processes: Processes,
  pid: number,
  signal: NodeJS.Signals,
  to: 'process' | 'group' = 'process',
): void {
  if (!Number.isSafeInteger(pid) || pid <= 1 || pid === processes.own.pid)
    throw new RangeError('expected the pid of another process, above 1')
  processes.kill(to === 'group' ? -pid : pid, signal)
}

/** Returns the pids of a process's direct children, oldest first. */
export const childrenOf = (processes: Processes, pid: number, thread: number = pid): readonly number[] =>
  (processes.read(pid, `task/${thread}/children`) ?? '').split(' ').filter(Boolean).map(Number)

/**
 * Records the direct children of a process, so that they can be awaited after their parent has ended.
 *
 * @returns A function that resolves when all of those children have ended.
 */
export function watchChildren(processes: Processes, pid: number): () => Promise<void> {
  const children = new Map<number, number>()
  try {
    for (const child of childrenOf(processes, pid)) {
      const startedAt = startOf(processes, child)
      if (startedAt !== null) children.set(child, startedAt)
    }
  } catch {
    // A child that cannot be inspected is not waited for. It must not keep the caller from ending the parent.
  }
  return async () => {
    await until(processes, () => [...children].every(([child, startedAt]) => startOf(processes, child) !== startedAt))
  }
}

/**
 * Kills every process that has `uid` as one of its user ids, and repeats that until none is left.
 *
 * @throws RangeError if `uid` is not from {@link drawTaskUser}, or is a user of this process. Nothing is killed then.
 */
export async function endProcessesOf(processes: Processes, uid: number): Promise<void> {
  if (!isDrawn(uid) || processes.own.users.includes(uid))
    throw new RangeError('expected a uid that was allocated for a task')
  await until(processes, () => {
    const living = processes
      .list()
      .filter((pid) => parseProcessUsers(processes.read(pid, 'status') ?? '').includes(uid))
    for (const pid of living) sendSignal(processes, pid, 'SIGKILL')
    return living.length === 0
  })
}
