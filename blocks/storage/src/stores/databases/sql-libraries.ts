// An application gives an SQL store the handle of its own library, such as `pg`, `mysql2`, Knex, Sequelize or TypeORM.
// This file turns each handle into one function that runs a statement, and reads the different forms of their results.

import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { SqlDatabase } from './database-handles.ts'
import type { Statement } from './sql-statements.ts'
import { openSqliteFile, runOnConnection, type SqliteConnection } from './sqlite-connection.ts'
import type { SqlDialect } from './store-tables.ts'

/** Runs one statement outside any transaction, and returns the result of the library. */
export type RunStatement = (statement: Statement) => unknown

type Methods<Name extends string> = Readonly<Record<Name, (...given: readonly unknown[]) => unknown>>
type MysqlPool = Methods<'execute'> & { readonly promise?: () => Methods<'execute'> }

interface DataSource extends Methods<'query'> {
  /** Its members exist once the data source is initialized. */
  readonly driver: {
    readonly master?: Methods<'query'>
    readonly pool?: MysqlPool
    readonly databaseConnection?: SqliteConnection
  }
}

/** Replaces the question marks by `$1`, `$2` and so on. */
function numbered(sql: string): string {
  let count = 0
  return sql.replaceAll('?', () => `$${(count += 1)}`)
}

const runQuery = (handle: Methods<'query'>, dialect: SqlDialect, { sql, values }: Statement): unknown =>
  handle.query(dialect === 'postgres' ? numbered(sql) : sql, [...values])

/** Replaces the application's settings for the form of rows. Only a function replaces its `typeCast`. */
const PLAIN_ROWS = { rowsAsArray: false, nestTables: false, typeCast: (_field: unknown, next: () => unknown) => next() }

/** Uses `execute`, because the method `query` would write the values into the text of the statement. */
const runOnMysqlPool = (pool: MysqlPool, { sql, values }: Statement): unknown =>
  (pool.promise?.() ?? pool).execute({ sql, ...PLAIN_ROWS }, [...values])

/**
 * With `transaction: null`, Sequelize does not look for a transaction in the async context. With the type `BULKUPDATE`,
 * it returns the number of written rows.
 */
const runOnSequelize = (sequelize: Methods<'query'>, { sql, values, returnsRows }: Statement): unknown =>
  sequelize.query(numbered(sql), {
    bind: [...values],
    type: returnsRows ? 'SELECT' : 'BULKUPDATE',
    raw: true,
    transaction: null,
    useMaster: true,
    logging: false,
    // PostgreSQL refuses a statement with parameters if `SET search_path` comes before it.
    supportsSearchPath: false,
  })

/**
 * Whether each query of the application may leave its connection with another `search_path`, such as that of a tenant.
 */
export function changesSearchPath({ library, handle }: SqlDatabase): boolean {
  const { options } = handle as { readonly options?: { readonly dialectOptions?: Readonly<Record<string, unknown>> } }
  return library === 'sequelize' && Boolean(options?.dialectOptions?.['prependSearchPath'])
}

interface KnexQuery {
  client?: { readonly config?: { readonly postProcessResponse?: unknown } }
}

/**
 * The application's `postProcessResponse` could change rows and bytes in any way. So our queries get a client without
 * it.
 */
function runOnKnex(knex: Methods<'raw'>, { sql, values }: Statement): unknown {
  const query = knex.raw(sql, [...values]) as KnexQuery
  if (query.client?.config?.postProcessResponse === undefined) return query
  const unchanged = (response: unknown): unknown => response
  query.client = Object.create(query.client, { postProcessResponse: { value: unchanged } }) as object
  return query
}

/**
 * Sequelize gives each transaction a connection of its own. SQLite fails a deferred transaction that has read and then
 * writes, if another connection has written in between.
 */
export function warnOfDeferredTransactions({ library, handle }: SqlDatabase): void {
  if (library !== 'sequelize') return
  const { options } = handle as { readonly options?: { readonly transactionType?: unknown } }
  if (options?.transactionType === 'DEFERRED')
    emitWarning(
      "sqliteStore: a write of this store can fail a transaction of Sequelize with SQLITE_BUSY; give Sequelize the option transactionType: 'IMMEDIATE'",
      { code: 'LEASTWISE_STORE_DEFERRED_TRANSACTIONS' },
    )
}

/**
 * Uses the pool of TypeORM's driver where it can, because TypeORM's own `query` may log each parameter. `master` is the
 * pool for PostgreSQL, and `pool` is that for MySQL.
 */
function runOnTypeorm(source: DataSource, dialect: SqlDialect, statement: Statement): unknown {
  const { master, pool } = source.driver
  return pool?.promise === undefined ? runQuery(master ?? source, dialect, statement) : runOnMysqlPool(pool, statement)
}

function runOnSqliteOfTypeorm({ driver: { databaseConnection } }: DataSource, statement: Statement): unknown {
  if (databaseConnection === undefined) throw new Error('the data source is not initialized')
  return runOnConnection(databaseConnection, statement)
}

async function runOnSqliteOfKnex(knex: unknown, statement: Statement): Promise<unknown> {
  const { client } = knex as { readonly client: Methods<'acquireConnection' | 'releaseConnection'> }
  const db = (await client.acquireConnection()) as SqliteConnection
  try {
    return runOnConnection(db, statement)
  } finally {
    await client.releaseConnection(db)
  }
}

export function toRunStatement({ library, handle }: SqlDatabase, dialect: SqlDialect): RunStatement {
  let file: SqliteConnection | null = null
  const runners: Readonly<Record<SqlDatabase['library'], RunStatement>> = {
    knex: (statement) => runOnKnex(handle as Methods<'raw'>, statement),
    'knex-on-sqlite': async (statement) => await runOnSqliteOfKnex(handle, statement),
    mysql2: (statement) => runOnMysqlPool(handle as MysqlPool, statement),
    'postgres.js': ({ sql, values }) => (handle as Methods<'unsafe'>).unsafe(numbered(sql), [...values]),
    query: (statement) => runQuery(handle as Methods<'query'>, dialect, statement),
    sequelize: (statement) => runOnSequelize(handle as Methods<'query'>, statement),
    sqlite: (statement) => runOnConnection(handle as SqliteConnection, statement),
    'sqlite-file': (statement) => runOnConnection((file ??= openSqliteFile(handle as string)), statement),
    typeorm: (statement) => runOnTypeorm(handle as DataSource, dialect, statement),
    'typeorm-on-sqlite': (statement) => runOnSqliteOfTypeorm(handle as DataSource, statement),
  }
  return runners[library]
}

/** Finds the rows in a list of rows, in `{ rows }`, or in `[rows, fields]`. */
export function rowsOf(result: unknown): readonly unknown[] {
  const { rows = result, 0: first } = Object(result) as { readonly rows?: unknown; readonly 0?: unknown }
  // A row is never an array. So an array in the first place is the `rows` of `[rows, fields]`.
  const found = Array.isArray(first) ? first : rows
  if (Array.isArray(found)) return found
  throw new Error('the query has returned no list of rows')
}

/** Finds the number of rows that MySQL has written. An unknown shape is an error, because a guess could lose a record. */
export function countOf(result: unknown): number {
  // The result is `[header, fields]` or the header alone. The header is `{ affectedRows }` or the number itself.
  const [header] = [result].flat()
  const { affectedRows = header } = Object(header) as { readonly affectedRows?: unknown }
  if (typeof affectedRows === 'number') return affectedRows
  throw new Error('the statement has returned no affectedRows')
}
