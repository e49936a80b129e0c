// Implements a `Store` in an SQL database. It joins the statements, the retries and the checks of the other `sql-`
// files.

import { types } from 'node:util'
import { nextTurn } from '@leastwise/base/node/pauses.ts'
import type { StoredRecord } from '../store.ts'
import { reasonOf } from './database-errors.ts'
import type { SqlDatabase } from './database-handles.ts'
import { withServerChecks } from './server-checks.ts'
import {
  createWriteChooser,
  explainSqliteFailure,
  failIfReadOnly,
  inspectSql,
  warnOfOtherSchemas,
  warnOfTemporarySchema,
  withPrefixInErrors,
} from './sql-findings.ts'
import {
  changesSearchPath,
  countOf,
  type RunStatement,
  rowsOf,
  toRunStatement,
  warnOfDeferredTransactions,
} from './sql-libraries.ts'
import { runPatiently, withoutPileUp } from './sql-retries.ts'
import { type Statement, type Statements, splitPrefix, statementsFor } from './sql-statements.ts'
import { createTables, lacksTables } from './sql-tables.ts'
import type { ReadyStore } from './store-options.ts'
import type { SqlDialect } from './store-tables.ts'

interface SqlStoreSettings {
  readonly dialect: SqlDialect
  readonly database: SqlDatabase
  readonly prefix: string
  /** The statements that create the tables, or null if the application creates them. */
  readonly tables: readonly string[] | null
}

function toBytes(value: unknown, { encoding }: Statements): unknown {
  if (typeof value === 'string' && encoding !== undefined) return Buffer.from(value, encoding)
  // libSQL gives a BLOB in this form.
  return types.isAnyArrayBuffer(value) ? Buffer.from(value) : value
}

/** Takes the columns by their order, because the application's library may rename them. */
function toStoredRecord(row: unknown, statements: Statements): StoredRecord {
  const [at, value] = Object.values(row as Readonly<Record<string, unknown>>)
  const index = Number(at)
  const record = toBytes(value, statements)
  if (Number.isSafeInteger(index) && ArrayBuffer.isView(record)) return { index, record: record as Uint8Array }
  throw new Error('the driver has changed the type of a column; give a pool without your own conversion of types')
}

/** Returns the function that sends a statement to the application's library, and does not repeat it. */
function createRunOnce({ dialect, database, prefix }: SqlStoreSettings, { findLockWait }: Statements): RunStatement {
  const runOnLibrary = toRunStatement(database, dialect)
  const send = dialect === 'sqlite' ? withPrefixInErrors(runOnLibrary, prefix) : runOnLibrary
  return findLockWait === undefined ? send : withoutPileUp(send, findLockWait)
}

/** A store that begins empty may have missed its tables in another schema. The returned function checks that once. */
function createOtherSchemaWarning({ dialect, prefix }: SqlStoreSettings, runOnce: RunStatement): () => void {
  let mayHaveOtherSchema = dialect === 'postgres'
  return () => {
    if (mayHaveOtherSchema) void warnOfOtherSchemas(runOnce, prefix)
    mayHaveOtherSchema = false
  }
}

/**
 * Returns the function that runs the store's reads and writes, and repeats them while the database is busy.
 *
 * Two steps come before the first statement: a check of autocommit, and the creation of missing tables. Each call tries
 * them itself until they are done, because a shared attempt on a connection that never answers would block all calls.
 */
function createRunAfterSetup(
  { dialect, database, prefix, tables }: SqlStoreSettings,
  statements: Statements,
  runOnce: RunStatement,
  noteEmptyStore: () => void,
): (statement: Statement) => Promise<unknown> {
  // Each of these two is null if its step is done, or not needed.
  let autocommitQuery = statements.findManualCommit ?? null
  let tablesToEnsure = tables
  const lacksFixedSchema = dialect === 'postgres' && changesSearchPath(database) && splitPrefix(prefix).schema === null

  return async (statement) => {
    // Each schema would get tables of its own, and with them a second CA.
    if (lacksFixedSchema)
      throw new Error("Sequelize has prependSearchPath, so the store's prefix must name a schema, such as 'public.'")
    // SQLite responds synchronously, so a queue of writes would never let the application's event loop run.
    if (dialect === 'sqlite') await nextTurn()

    // Without autocommit, an append would be acknowledged and then lost.
    if (autocommitQuery !== null && rowsOf(await runPatiently(runOnce, autocommitQuery)).length > 0)
      throw new Error('autocommit is off; give a pool whose connections have autocommit on')
    autocommitQuery = null

    const wantedTables = tablesToEnsure
    // A role that may not create tables never tries to, if they exist.
    if (wantedTables !== null && (await lacksTables(runOnce, statements))) {
      const creating = createTables(runOnce, statements, wantedTables)
      noteEmptyStore()
      await creating
    }
    tablesToEnsure = null

    return await runPatiently(runOnce, statement)
  }
}

export function openSqlStore(settings: SqlStoreSettings): ReadyStore {
  const { dialect, database, prefix } = settings
  const call = `${dialect}Store`
  const statements = statementsFor(dialect, prefix)
  const runOnce = createRunOnce(settings, statements)
  if (dialect === 'sqlite') warnOfDeferredTransactions(database)
  warnOfTemporarySchema(dialect, prefix)
  const noteEmptyStore = createOtherSchemaWarning(settings, runOnce)
  const run = createRunAfterSetup(settings, statements, runOnce, noteEmptyStore)
  const chooseWrites = createWriteChooser(runOnce, statements)
  const insert = async (name: string, index: number, record: Buffer): Promise<boolean> => {
    try {
      const writes = await chooseWrites()
      const result = await run(writes.append(name, index, record))
      return (dialect === 'mysql' ? countOf(result) : rowsOf(result).length) > 0
    } catch (error) {
      // In MySQL, this error means that another writer has taken the index.
      if (reasonOf(error).code === 'ER_DUP_ENTRY') return false
      throw dialect === 'sqlite' ? await explainSqliteFailure(runOnce, prefix, error) : error
    }
  }
  return withServerChecks(call, async () => await inspectSql(runOnce, dialect, prefix), {
    read: async (name, from) =>
      rowsOf(await run(statements.read(name, from))).map((row) => toStoredRecord(row, statements)),
    append: async (name, index, { buffer, byteOffset, length }) => {
      if (index === 0 && statements.register !== undefined) await run(statements.register(name))
      const record = Buffer.from(buffer, byteOffset, length)
      await failIfReadOnly(runOnce, statements)
      const isStored = await insert(name, index, record)
      if (isStored && index === 0) noteEmptyStore()
      return isStored
    },
    trim: async (name, before) => {
      const writes = await chooseWrites()
      await run(writes.trim(name, before))
    },
  })
}
