// Repeats an SQL statement that has failed only because the database was busy. It also keeps waiting statements from
// using up the application's connections.

import { setTimeout as pause } from 'node:timers/promises'
import { reasonOf } from './database-errors.ts'
import { type RunStatement, rowsOf } from './sql-libraries.ts'
import type { Statement } from './sql-statements.ts'

/** This is less than a manager gives to a call, so that the manager's error has the reason. */
// Limit: time for which a ready-made SQL store repeats a statement after a lock or a conflict.
// Beyond it: the call fails.
const BUSY_MS = 9000
const LONGEST_PAUSE_MS = 50
/** No manager or block waits longer for a call. */
const LOCK_WAIT_MS = 40_000
const LOCK_POLL_MS = 500
/** A deadlock, a lock timeout, a conflict under SERIALIZABLE or snapshot isolation, or a lock of SQLite. */
const BUSY_CODES = /^(?:40001|40P01|55P03|ER_LOCK_DEADLOCK|ER_LOCK_WAIT_TIMEOUT|ER_CHECKREAD|SQLITE_BUSY\w*)$/
const BUSY_MESSAGES = /database is locked|connection is busy/

/** Whether a statement has changed nothing, and may succeed later. */
export function isBusy(error: unknown): boolean {
  const { code, message } = reasonOf(error)
  return BUSY_CODES.test(code) || BUSY_MESSAGES.test(message)
}

/** Runs a statement, and repeats it after growing pauses while the database is busy, for `BUSY_MS` at most. */
export async function runPatiently(runOnce: RunStatement, statement: Statement): Promise<unknown> {
  const began = performance.now()
  for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
    try {
      return await runOnce(statement)
    } catch (error) {
      if (!isBusy(error) || performance.now() - began >= BUSY_MS) throw error
    }
    await pause(pauseMs)
  }
}

/** A statement that was sent, and has no result yet. */
interface RunningCopy {
  readonly sql: string
  readonly began: number
}

/**
 * Keeps the copies of a blocked statement from using up the application's pool. Callers give up on a statement that
 * waits for a lock on the table, and send it again. Each copy would hold a connection. So while an overdue copy waits
 * for a lock, a further copy waits in this function, where it needs no connection.
 *
 * @param findLockWait - Returns a row if a statement waits for such a lock. If none does, the overdue copies are on
 * lost connections.
 */
export function withoutPileUp(runOnce: RunStatement, findLockWait: Statement): RunStatement {
  const runningCopies = new Set<RunningCopy>()
  const overdueCopiesOf = (statement: Statement, now: number): readonly RunningCopy[] =>
    [...runningCopies].filter(({ sql, began }) => sql === statement.sql && now - began >= BUSY_MS)
  const isLocked = async (): Promise<boolean> => rowsOf(await runOnce(findLockWait)).length > 0

  return async (statement) => {
    const askedAt = performance.now()
    for (;;) {
      const now = performance.now()
      const overdueCopies = overdueCopiesOf(statement, now)
      const mustWait = overdueCopies.length > 0 && (await isLocked().catch(() => false))
      if (!mustWait) {
        // Without a lock, the overdue copies are lost, and must not hold up later statements.
        for (const lostCopy of overdueCopies) runningCopies.delete(lostCopy)
        break
      }
      if (now - askedAt >= LOCK_WAIT_MS)
        throw new Error('another transaction holds a lock on the table of the store; check for a migration or a dump')
      await pause(LOCK_POLL_MS)
    }

    const ownCopy = { sql: statement.sql, began: performance.now() }
    runningCopies.add(ownCopy)
    try {
      return await runOnce(statement)
    } finally {
      runningCopies.delete(ownCopy)
    }
  }
}
