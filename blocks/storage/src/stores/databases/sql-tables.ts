// Creates the tables of an SQL store, if the database says that they are missing.

import { hasReason } from './database-errors.ts'
import type { RunStatement } from './sql-libraries.ts'
import { isBusy, runPatiently } from './sql-retries.ts'
import type { Statements } from './sql-statements.ts'

const MISSING_TABLE = /42P01|NO_SUCH_TABLE|no such table|(?:relation|table) .*(?:not|n't) exist/i
const MISSING_SCHEMA = /ER_BAD_DB_ERROR|Unknown database/
/**
 * PostgreSQL has denied the probe, so the table or its schema exists. The role may still be allowed the real statement.
 */
const NOT_PERMITTED = /^42501 /
/** Any error code of a database server. An application's own code or message does not count. */
const OTHER_FAILURE = /^(?:\d\d[\dA-Z]{3}|ER_\w+|SQLITE_\w+) /
/** The code of a server, a driver or the network, or a message for which `pg` or Knex has no code. */
const LOST_CONNECTION =
  /^(?:08|53|57)\w{3} |^(?:E(?:CONN|PIPE|TIMEDOUT|HOST|NET|NOTFOUND|AI_)|PROTOCOL_|CONNECT(?:ION)?_)|[Cc]onnection (?:terminated|lost|reset|closed)|[Tt]imeout|timed out/

export const isLostConnection = (error: unknown): boolean => hasReason(error, LOST_CONNECTION)

/** Whether the database says that a table is missing. Another failure is retried once, and then rejects. */
export async function lacksTables(run: RunStatement, { probe }: Statements): Promise<boolean> {
  for (let isRetry = false; ; isRetry = true)
    try {
      await runPatiently(run, probe)
      return false
    } catch (error) {
      if (hasReason(error, MISSING_TABLE) || hasReason(error, MISSING_SCHEMA)) return true
      if (hasReason(error, NOT_PERMITTED)) return false
      // `runPatiently` has already repeated the probe on a busy database.
      if (isBusy(error)) throw error
      if (!isRetry) continue
      const isKnownFailure = hasReason(error, OTHER_FAILURE) || isLostConnection(error)
      if (isKnownFailure) throw error
      // After the retry, an error of an unknown form counts as a missing table. The application's function `query` may
      // replace each error by one of its own.
      return true
    }
}

/** Creates the missing tables, and the schema of the prefix if that is missing too. */
export async function createTables(
  run: RunStatement,
  statements: Statements,
  tables: readonly string[],
): Promise<void> {
  const create = statements.create(tables)
  await runPatiently(run, create).catch(async (error: unknown) => {
    if (statements.createSchema === undefined || !hasReason(error, MISSING_SCHEMA)) throw error
    await runPatiently(run, statements.createSchema)
    await runPatiently(run, create)
  })
}
