// These functions only check their arguments. The code of the stores is loaded by the first call of a store.

import { memoryStore } from '../store.ts'
import {
  hasMethod,
  isSequelizeInMemory,
  type MongoHandle,
  type RedisHandle,
  recognizeServer,
  recognizeSqlite,
  type SqlDatabase,
  type SqlHandle,
  type SqliteHandle,
} from './database-handles.ts'
import { loadOnFirstCall } from './load-on-first-call.ts'
import type * as Engines from './store-engines.ts'
import {
  type ReadyStore,
  readSqlStoreOptions,
  readStoreOptions,
  type SqlStoreOptions,
  type StoreOptions,
} from './store-options.ts'
import { type SqlDialect, storeTables } from './store-tables.ts'

const withEngines = (pollMs: number | undefined, open: (engines: typeof Engines) => ReadyStore): ReadyStore =>
  loadOnFirstCall(pollMs, async () => {
    const engines = await import('./store-engines.ts')
    return engines.withPlainErrors(open(engines))
  })

function sqlStore(dialect: SqlDialect, database: SqlDatabase, options: SqlStoreOptions): ReadyStore {
  const { prefix = '', pollMs, createTables = true } = readSqlStoreOptions(`${dialect}Store`, options)
  const tables = createTables ? storeTables(dialect, { prefix }) : null
  return withEngines(pollMs, (engines) => engines.openSqlStore({ dialect, database, prefix, tables }))
}

/**
 * Creates a `Store` in PostgreSQL. Give it a pool of `pg` or `postgres`, or your Knex, Sequelize, Drizzle or TypeORM.
 *
 * @throws TypeError for a single connection or a transaction.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { postgresStore } from 'leastwise/stores'
 * import type { Pool } from 'pg'
 *
 * export async function start(pool: Pool, unlockKey: string) {
 *   return await openCa({ store: postgresStore(pool), unlockKey })
 * }
 * ```
 */
export function postgresStore(database: SqlHandle, options: SqlStoreOptions = {}): ReadyStore {
  return sqlStore('postgres', recognizeServer('postgresStore', database), options)
}

/**
 * Creates a `Store` in MariaDB or MySQL. Give it a pool of `mysql2`, or your Knex, Sequelize, Drizzle or TypeORM.
 *
 * @throws TypeError for a single connection or a transaction.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { mysqlStore } from 'leastwise/stores'
 * import type { Pool } from 'mysql2/promise'
 *
 * export async function start(pool: Pool, unlockKey: string) {
 *   return await openCa({ store: mysqlStore(pool), unlockKey })
 * }
 * ```
 */
export function mysqlStore(database: SqlHandle, options: SqlStoreOptions = {}): ReadyStore {
  return sqlStore('mysql', recognizeServer('mysqlStore', database), options)
}

let storesInMemory: WeakMap<object, Map<string, ReadyStore>> | null = null

/** Returns the same store in memory for each call with this handle and prefix. */
function storeInMemory(handle: object, prefix: string): ReadyStore {
  const byPrefix = (storesInMemory ??= new WeakMap()).getOrInsertComputed(handle, () => new Map())
  return byPrefix.getOrInsertComputed(prefix, () => memoryStore() as ReadyStore)
}

/**
 * Creates a `Store` in SQLite. Give it a database of `node:sqlite` or `better-sqlite3`, or your Knex, Sequelize,
 * Drizzle or TypeORM. You can also give the path of a file. No other SQLite library in this process may open that
 * file, because two libraries ignore each other's locks.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { type SqliteHandle, sqliteStore } from 'leastwise/stores'
 *
 * export async function start(db: SqliteHandle, unlockKey: string) {
 *   return await openCa({ store: sqliteStore(db), unlockKey })
 * }
 * ```
 */
export function sqliteStore(database: SqliteHandle, options: SqlStoreOptions = {}): ReadyStore {
  if (!isSequelizeInMemory(database)) return sqlStore('sqlite', recognizeSqlite(database), options)
  // Sequelize has only one connection to a database in memory, so the application's rollback would undo our writes.
  // Such a database ends with the process anyway, so a store in memory replaces it.
  const { prefix = '', pollMs } = readSqlStoreOptions('sqliteStore', options)
  const store = storeInMemory(database, prefix)
  return withEngines(pollMs, () => store)
}

/**
 * Creates a `Store` in MongoDB. Give it a `Db` of the package `mongodb`, or a connection of Mongoose. It needs no
 * transaction and no index.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { type MongoHandle, mongoStore } from 'leastwise/stores'
 *
 * export async function start(db: MongoHandle, unlockKey: string) {
 *   return await openCa({ store: mongoStore(db), unlockKey })
 * }
 * ```
 */
export function mongoStore(db: MongoHandle, options: StoreOptions = {}): ReadyStore {
  if (!hasMethod(db, 'collection'))
    throw new TypeError(
      'mongoStore: the first argument is not a supported database; give client.db(NAME) of the package mongodb',
    )
  const { prefix = '', pollMs } = readStoreOptions('mongoStore', options)
  return withEngines(pollMs, (engines) => engines.openMongoStore(db, prefix))
}

/**
 * Creates a `Store` in Redis or Valkey. Give it a client of `redis` or `ioredis`. The server needs `appendonly yes` and
 * `appendfsync always`, and must not evict keys. If it shows `appendonly no`, no new state is created in it.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { type RedisHandle, redisStore } from 'leastwise/stores'
 *
 * export async function start(client: RedisHandle, unlockKey: string) {
 *   return await openCa({ store: redisStore(client), unlockKey })
 * }
 * ```
 */
export function redisStore(
  // The second type is that of a cluster or a sentinel of `redis`.
  client: RedisHandle | { readonly sendCommand: (key: never, isReadonly: never, command: never) => unknown },
  options: StoreOptions = {},
): ReadyStore {
  if (!hasMethod(client, 'sendCommand'))
    throw new TypeError(
      'redisStore: the first argument is not a supported client; give a client of the package redis or ioredis',
    )
  const { prefix = '', pollMs } = readStoreOptions('redisStore', options)
  return withEngines(pollMs, (engines) => engines.openRedisStore(client as RedisHandle, prefix))
}
