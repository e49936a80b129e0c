// Opens each driver and ORM that the SQL stores take. `load` is the `require` of a project that has them. The result of
// each function has the `handle` for the store, `close`, and `inTransaction(work)`, which rolls back if `work` rejects.
// An ORM gives each line of its query log to `log`.
import { AsyncLocalStorage } from 'node:async_hooks'

/** A transaction by statements, on a connection with the method `run`. */
async function byStatements(connection, run, work) {
  await connection[run]('BEGIN')
  await connection[run]('DELETE FROM block_records WHERE 1 = 0')
  try {
    await work(connection)
  } finally {
    await connection[run]('ROLLBACK')
    connection.release?.()
  }
}

function pg(load, connectionString) {
  const pool = new (load('pg').Pool)({ connectionString }).on('error', () => {})
  return {
    handle: pool,
    close: () => pool.end(),
    inTransaction: async (work) => await byStatements(await pool.connect(), 'query', work),
  }
}

function postgres(load, url) {
  const sql = (load('postgres').default ?? load('postgres'))(url, { onnotice: () => {} })
  return { handle: sql, close: () => sql.end(), inTransaction: (work) => sql.begin(work) }
}

/** The pool has callbacks, and settings that change the form of rows. */
function mysql2(load, uri) {
  const pool = load('mysql2').createPool({ uri, rowsAsArray: true, supportBigNumbers: true, bigNumberStrings: true })
  return {
    handle: pool,
    close: () => pool.promise().end(),
    inTransaction: async (work) => await byStatements(await pool.promise().getConnection(), 'query', work),
  }
}

const onSqlite = (db) => ({
  handle: db,
  close: () => db.close(),
  inTransaction: (work) => byStatements(db, 'exec', work),
})
const nodeSqlite = (load, path) => onSqlite(new (load('node:sqlite').DatabaseSync)(path))
const betterSqlite = (load, path) => onSqlite(load('better-sqlite3')(path).defaultSafeIntegers())

/** A host's hook that turns bytes into objects, and gives the response another form. */
const postProcessResponse = (response) => ({ data: JSON.parse(JSON.stringify(response)) })

const knex = (client, options) => (load, place, log) => {
  const connection = client.includes('sqlite') ? { filename: place } : place
  const db = load('knex')({ client, connection, useNullAsDefault: true, ...options }).on('query', ({ sql }) => log(sql))
  return { handle: db, close: () => db.destroy(), inTransaction: (work) => db.transaction(work) }
}

/** With this namespace, Sequelize puts each query into the transaction of the async context. */
const context = new AsyncLocalStorage()
const namespace = {
  run: (work) => context.run(new Map(), work),
  bind: (work) => work,
  get: (key) => context.getStore()?.get(key),
  set: (key, value) => context.getStore().set(key, value),
}

function sequelize(load, place, logging) {
  const { Sequelize } = load('sequelize')
  const options = { logging, logQueryParameters: true }
  // Node refuses the URL `sqlite::memory:`.
  const target = place.includes('://') ? [place, options] : [{ ...options, dialect: 'sqlite', storage: place }]
  const db = new (Sequelize.useCLS(namespace))(...target)
  return { handle: db, close: () => db.close(), inTransaction: (work) => db.transaction(() => work(null)) }
}

const drizzle = (entry, openDriver) => (load, place, log) => {
  const driver = openDriver(load, place)
  const db = load(`drizzle-orm/${entry}`).drizzle(driver.handle, { logger: { logQuery: log } })
  // A transaction of Drizzle on SQLite is synchronous.
  return {
    ...driver,
    handle: db,
    ...(entry.includes('sqlite') ? {} : { inTransaction: (work) => db.transaction(work) }),
  }
}

const typeorm = (type) => async (load, place, log) => {
  const logger = { logQuery: (...given) => log(JSON.stringify(given.slice(0, 2))), logQueryError() {}, log() {} }
  const options = { type, logger, ...(type.includes('sqlite') ? { database: place } : { url: place }) }
  const db = await new (load('typeorm').DataSource)(options).initialize()
  return { handle: db, close: () => db.destroy(), inTransaction: (work) => db.transaction(work) }
}

/** Kysely gets the same driver as the store. */
const kysely = (dialect, option, openDriver) => (load, place) => {
  const driver = openDriver(load, place)
  const db = new (load('kysely').Kysely)({ dialect: new (load('kysely')[dialect])({ [option]: driver.handle }) })
  return { ...driver, inTransaction: (work) => db.transaction().execute(work) }
}

/** Prisma's client begins and ends a transaction with these calls of its adapter. */
async function prismaAdapter(load, url) {
  const driver = pg(load, url)
  const adapter = await new (load('@prisma/adapter-pg').PrismaPg)(driver.handle).connect()
  const inTransaction = async (work) => {
    const transaction = await adapter.startTransaction()
    try {
      await work(transaction)
    } finally {
      await transaction.executeRaw({ sql: 'ROLLBACK', args: [], argTypes: [] })
      await transaction.rollback()
    }
  }
  return { ...driver, inTransaction }
}

/** A library of which the store knows only the method `query`. */
const byQuery = (openDriver, query) => (load, place) => {
  const { handle, close, inTransaction } = openDriver(load, place)
  return { handle: { query: (...given) => query(handle, ...given) }, close, inTransaction }
}

export const LIBRARIES = {
  postgres: {
    pg,
    postgres,
    Knex: knex('pg'),
    'Knex with postProcessResponse': knex('pg', { postProcessResponse }),
    Sequelize: sequelize,
    Drizzle: drizzle('node-postgres', pg),
    TypeORM: typeorm('postgres'),
    Kysely: kysely('PostgresDialect', 'pool', pg),
    'the driver adapter of Prisma': prismaAdapter,
    'a method query': byQuery(pg, async (pool, ...given) => (await pool.query(...given)).rows),
  },
  mysql: {
    mysql2,
    Knex: knex('mysql2'),
    'Knex with postProcessResponse': knex('mysql2', { postProcessResponse }),
    Sequelize: sequelize,
    Drizzle: drizzle('mysql2', mysql2),
    TypeORM: typeorm('mysql'),
    Kysely: kysely('MysqlDialect', 'pool', mysql2),
    'a method query': byQuery(
      mysql2,
      async (pool, sql, values) => (await pool.promise().query({ sql, rowsAsArray: false }, values))[0],
    ),
  },
  sqlite: {
    'node:sqlite': nodeSqlite,
    'better-sqlite3': betterSqlite,
    'Knex on better-sqlite3': knex('better-sqlite3'),
    'Knex on sqlite3': knex('sqlite3'),
    'Knex with postProcessResponse': knex('sqlite3', { postProcessResponse }),
    Sequelize: sequelize,
    Drizzle: drizzle('better-sqlite3', betterSqlite),
    TypeORM: typeorm('better-sqlite3'),
    Kysely: kysely('SqliteDialect', 'database', betterSqlite),
  },
}
