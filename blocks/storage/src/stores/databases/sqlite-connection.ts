// Runs the statements of a store on a SQLite connection that the application may use too. Each statement gets our
// settings for durability, and the application's settings are restored afterwards.

import { chmodSync, existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { findTypingMistake } from '../../directory/replaced-places.ts'
import { hasReason } from './database-errors.ts'
import { query, type Statement } from './sql-statements.ts'

interface Prepared extends Readonly<Record<'all' | 'run', (...values: readonly unknown[]) => unknown>> {
  /** `node:sqlite` has it, and its option `returnArrays` sets the default. */
  readonly setReturnArrays?: (isOn: boolean) => void
}

/** A database of `node:sqlite` or `better-sqlite3`. */
export interface SqliteConnection {
  readonly exec: (sql: string) => unknown
  readonly prepare: (sql: string) => Prepared
}

/** The settings, in order: never wait for a lock; commit to the disk (3 is `EXTRA`); overwrite deleted records. */
const pragmasFor = (schema: string): Record<string, number> => ({
  busy_timeout: 0,
  [`${schema}.synchronous`]: 3,
  [`${schema}.secure_delete`]: 1,
})

/** The prefix of a store may name an attached database, which has its own file and settings. */
const schemaOf = ({ sql }: Statement): string => /\b(\w+)\.\w*block_records/.exec(sql)?.[1] ?? 'main'

/**
 * The prepared statements of each connection, by their SQL. They are reused, because only the garbage collector frees
 * one, and it does not see how much native memory that holds.
 */
const preparedOf = new WeakMap<SqliteConnection, Map<string, Prepared>>()

function runPrepared(db: SqliteConnection, { sql, values, returnsRows }: Statement): unknown {
  const cache = preparedOf.get(db) ?? new Map<string, Prepared>()
  const cached = cache.get(sql)
  const prepared = cached ?? db.prepare(sql)
  // Only the database of a driver, which has `open`, gets a cache. An application's own adapter may lead to another
  // database at each call.
  if ('open' in db) preparedOf.set(db, cache.set(sql, prepared))
  try {
    prepared.setReturnArrays?.(false)
    return prepared[returnsRows ? 'all' : 'run'](...values)
  } catch (error) {
    cache.delete(sql)
    // The application has closed a database of `node:sqlite`, and may have opened it again.
    if (cached !== undefined && hasReason(error, /finalized/)) return runPrepared(db, { sql, values, returnsRows })
    throw error
  }
}

function readPragma(db: SqliteConnection, pragma: string): string {
  const [row] = runPrepared(db, query(`PRAGMA ${pragma}`)) as readonly [object]
  const value = String(Object.values(row)[0])
  // SQLite reports `FAST` as 2, but takes 2 for `ON`.
  return pragma.endsWith('.secure_delete') && value === '2' ? 'FAST' : value
}

/** Runs `sql` as a test. Returns whether it fails because another statement on the connection is still open. */
function meetsOpenStatement(db: SqliteConnection, sql: string): boolean {
  try {
    db.exec(sql)
    return false
  } catch (error) {
    return hasReason(error, /in progress/)
  }
}

/**
 * Reads the newest records while the application has an open iterator. In WAL mode, that iterator keeps its connection
 * on an old view of the database, which may lack an eviction. So the read then uses a second connection.
 */
function readNewest(db: SqliteConnection, statement: Statement): unknown {
  const schema = schemaOf(statement)
  const databases = runPrepared(db, query('PRAGMA database_list')) as readonly Record<'file' | 'name', string>[]
  const file = databases.find(({ name }) => name.toLowerCase() === schema)?.file ?? ''
  const mayBeStale =
    readPragma(db, `${schema}.journal_mode`) === 'wal' && readPragma(db, `${schema}.locking_mode`) === 'normal'
  if (!mayBeStale || !existsSync(file)) return runPrepared(db, statement)
  const fresh = openSqliteFile(file) as SqliteConnection & { readonly close: () => void }
  try {
    // The second connection has this file as its main database, so the statement must not name the schema.
    return fresh.prepare(statement.sql.replaceAll(` ${schema}.`, ' ')).all(...statement.values)
  } catch (error) {
    // A name without a schema also finds a temporary table, or one in an attached database.
    if (hasReason(error, /no such table/)) return runPrepared(db, statement)
    throw error
  } finally {
    fresh.close()
  }
}

const warned = new WeakSet<SqliteConnection>()

/**
 * Runs a statement while the application has an open `iterate()` of `node:sqlite`, which is an implicit transaction.
 * The statement cannot wait for its end, because the application may await the store inside its loop.
 */
function runBesideIterator(db: SqliteConnection, statement: Statement): unknown {
  const isRead = /^\s*SELECT/.test(statement.sql)
  // Only a statement that writes prevents a savepoint. It holds the write lock, so each read is current.
  const isWriting = meetsOpenStatement(db, 'SAVEPOINT leastwise; RELEASE leastwise')
  if (isRead && !isWriting) return readNewest(db, statement)
  if (!isRead && isWriting && !warned.has(db)) {
    warned.add(db)
    emitWarning('sqliteStore: an iterate() that writes delays each commit until its end; use all()', {
      code: 'LEASTWISE_STORE_NOT_DURABLE',
    })
  }
  return runPrepared(db, statement)
}

/**
 * Runs a statement on the application's connection. The application's settings are back before its code runs again.
 * SQLite refuses to set `synchronous` inside a transaction, so the statement never joins one. It fails, and is repeated
 * later.
 */
export function runOnConnection(db: SqliteConnection, statement: Statement): unknown {
  const undo: string[] = []
  try {
    for (const [pragma, value] of Object.entries(pragmasFor(schemaOf(statement)))) {
      const former = readPragma(db, pragma)
      db.exec(`PRAGMA ${pragma} = ${value}`)
      undo.unshift(`PRAGMA ${pragma} = ${former}`)
    }
    // Only `node:sqlite` has `createSession`.
    // This `VACUUM` always fails before it does anything. Its error tells whether another statement is open.
    const isIterating = 'createSession' in db && meetsOpenStatement(db, 'VACUUM INTO NULL')
    return isIterating ? runBesideIterator(db, statement) : runPrepared(db, statement)
  } catch (error) {
    if (!hasReason(error, /inside a transaction/)) throw error
  } finally {
    for (const pragma of undo) db.exec(pragma)
  }
  // Only the error "inside a transaction" gets here. `sql-retries.ts` repeats a statement after "database is locked".
  throw new Error('database is locked by a transaction on the same connection; do not wait for the store inside it')
}

function checkNewPath(path: string): void {
  if (!existsSync(dirname(path)))
    throw new Error('the directory of the SQLite file does not exist; create it, or correct the path')
  const mistake = findTypingMistake(path)
  if (mistake !== undefined)
    throw new Error(`the SQLite file is not created, because its path ${mistake}; correct the path`)
}

/** Opens a file with `node:sqlite`. Only its owner can read a new file. */
export function openSqliteFile(path: string): SqliteConnection {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite') as {
    readonly DatabaseSync: new (path: string) => SqliteConnection
  }
  const isNew = !existsSync(path)
  if (isNew && !path.startsWith('file:')) checkNewPath(path)
  const db = new DatabaseSync(path)
  if (isNew && existsSync(path)) chmodSync(path, 0o600)
  return db
}
