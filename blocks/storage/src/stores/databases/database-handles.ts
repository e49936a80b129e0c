// Recognizes the library behind a handle, which is the pool, client or ORM object that an application gives to a
// ready-made store. Drivers and ORMs are known only by their shapes, so none of them is a dependency.

type Method = (...given: never) => unknown

/**
 * A pool of `pg`, `postgres` or `mysql2`, or an instance of Knex, Sequelize, Drizzle or TypeORM. For Kysely or Prisma,
 * give the pool of their driver. For any other library, give `{ query(sql, parameters) }`.
 */
export type SqlHandle =
  | { readonly query: (sql: string, parameters: (Uint8Array | number | string)[]) => unknown }
  | { readonly getConnection: Method }
  | { readonly authenticate: Method }
  | { readonly raw: Method }
  | { readonly unsafe: Method }
  | { readonly $client: object }
  // The declared types of Drizzle, such as `NodePgDatabase`, lack `$client`.
  | { readonly $with: Method }

/** A database of `node:sqlite` or `better-sqlite3`, an ORM on SQLite, or the path of a file. */
export type SqliteHandle = SqlHandle | { readonly prepare: Method; readonly exec: Method } | string

/** A `Db` of the package `mongodb`, or a connection of Mongoose. */
export interface MongoHandle {
  readonly collection: (name: never, options: never) => unknown
}

/** A client of the package `redis` or `ioredis`. */
export interface RedisHandle {
  readonly sendCommand: (command: never) => unknown
}

/** A handle, and the library that it belongs to. */
export interface SqlDatabase {
  readonly library:
    | 'knex'
    | 'knex-on-sqlite'
    | 'mysql2'
    | 'postgres.js'
    | 'query'
    | 'sequelize'
    | 'sqlite'
    | 'sqlite-file'
    | 'typeorm'
    | 'typeorm-on-sqlite'
  readonly handle: unknown
}

/** Returns the member at the end of a path of names, or undefined. */
const memberOf = (value: unknown, ...path: readonly string[]): unknown =>
  path.reduce((owner, name) => (Object(owner) as Readonly<Record<string, unknown>>)[name], value)

export const hasMethod = (handle: unknown, name: string): boolean => typeof memberOf(handle, name) === 'function'

/**
 * Each of these methods belongs to one connection or transaction, in `mysql2`, `pg`, `postgres`, TypeORM or Drizzle.
 */
const OF_ONE_CONNECTION = ['beginTransaction', 'escapeLiteral', 'release', 'rollback', 'savepoint']

/** Whether this is a single connection or a transaction. The application's rollback there would undo a stored record. */
export function isOneConnection(handle: unknown): boolean {
  const isTransaction = memberOf(handle, 'isTransaction') === true || memberOf(handle, 'queryRunner') !== undefined
  return isTransaction || OF_ONE_CONNECTION.some((name) => hasMethod(handle, name))
}

function refuseOneConnection(call: string, handle: unknown): void {
  if (isOneConnection(handle))
    throw new TypeError(
      `${call}: a single connection or a transaction is not safe, because your rollback would undo a stored change; give the pool or the ORM`,
    )
}

const isKnex = (handle: unknown): boolean => hasMethod(handle, 'raw') && hasMethod(handle, 'queryBuilder')
const isSequelize = (handle: unknown): boolean => hasMethod(handle, 'query') && hasMethod(handle, 'authenticate')
const isTypeorm = (handle: unknown): boolean => hasMethod(handle, 'query') && hasMethod(handle, 'createQueryRunner')

/** Drizzle has its driver in `$client`, and an entity manager of TypeORM has its data source. */
function unwrap(call: string, given: unknown): unknown {
  const source = memberOf(given, 'dataSource') ?? memberOf(given, 'connection')
  // Each entity manager has `release`, but that of the data source is in no transaction.
  if (isTypeorm(source) && memberOf(source, 'manager') === given) return source
  refuseOneConnection(call, given)
  return memberOf(given, '$client') ?? given
}

/** Recognizes a handle of PostgreSQL or MySQL. */
export function recognizeServer(call: string, given: unknown): SqlDatabase {
  const handle = unwrap(call, given)
  refuseOneConnection(call, handle)
  if (isKnex(handle)) return { library: 'knex', handle }
  if (isSequelize(handle)) return { library: 'sequelize', handle }
  if (isTypeorm(handle)) return { library: 'typeorm', handle }
  // Neon's HTTP driver has `query`, and an `unsafe` that runs nothing.
  const isLikeNeon = hasMethod(handle, 'query') && !hasMethod(handle, 'begin')
  if (hasMethod(handle, 'unsafe') && !isLikeNeon) return { library: 'postgres.js', handle }
  if (hasMethod(handle, 'execute') && hasMethod(handle, 'getConnection')) return { library: 'mysql2', handle }
  if (hasMethod(handle, 'query')) return { library: 'query', handle }
  throw new TypeError(
    `${call}: the first argument is not a supported database; give a pool, an ORM, or { query(sql, parameters) }, and for Kysely or Prisma the pool of their driver`,
  )
}

/**
 * Whether this is a database of `node:sqlite` or `better-sqlite3`. The package `sqlite3`, which has `parallelize`, is
 * excluded, because a statement on its connection would join an open transaction of the application.
 */
const isSynchronousSqlite = (handle: unknown): boolean =>
  hasMethod(handle, 'prepare') && hasMethod(handle, 'exec') && !hasMethod(handle, 'parallelize')

/** Recognizes a handle of SQLite. */
export function recognizeSqlite(given: unknown): SqlDatabase {
  if (typeof given === 'string' && given !== '') {
    if (hasMethod(process.getBuiltinModule('node:sqlite'), 'DatabaseSync'))
      return { library: 'sqlite-file', handle: given }
    throw new TypeError(
      'sqliteStore: a path needs node:sqlite, which this runtime lacks; give a database of better-sqlite3',
    )
  }
  // A database of `node:sqlite` skips `unwrap`, which reads `isTransaction`. That getter throws on a closed database.
  const handle = isSynchronousSqlite(given) ? given : unwrap('sqliteStore', given)
  if (isSynchronousSqlite(handle)) return { library: 'sqlite', handle }
  if (isKnex(handle)) {
    const isSynchronous = memberOf(handle, 'client', 'driverName') === 'better-sqlite3'
    return { library: isSynchronous ? 'knex-on-sqlite' : 'knex', handle }
  }
  if (isSequelize(handle)) return { library: 'sequelize', handle }
  if (memberOf(handle, 'options', 'type') === 'better-sqlite3') return { library: 'typeorm-on-sqlite', handle }
  if (hasMethod(handle, 'query') && !isTypeorm(handle)) return { library: 'query', handle }
  throw new TypeError(
    'sqliteStore: the first argument is not a supported database; give one of node:sqlite or better-sqlite3, an ORM on these, Knex, Sequelize, or a path',
  )
}

/** Sequelize runs a database in memory on one connection, which its transactions share. */
export function isSequelizeInMemory(handle: unknown): handle is object {
  if (!isSequelize(handle) || memberOf(handle, 'options', 'dialect') !== 'sqlite') return false
  const [storage, host] = ['storage', 'host'].map((name) => memberOf(handle, 'options', name))
  // Sequelize takes the file's name from `storage`, or else from `host`. Without both, the database is in memory.
  return (storage ?? (host === '' ? null : host) ?? ':memory:') === ':memory:'
}
