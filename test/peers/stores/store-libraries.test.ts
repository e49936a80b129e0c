import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  checkStore,
  mysqlStore,
  postgresStore,
  type ReadyStore,
  type SqlHandle,
  sqliteStore,
} from 'leastwise/identity/node'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { startMariadb, type TestMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestPostgres } from '../support/postgres.ts'
import { type Load, lacksSqliteHeaders, useProject } from '../support/store-project.ts'
import { BUILD_LIMIT_MS } from '../support/user-project.ts'

interface Library {
  readonly handle: SqlHandle
  readonly close: () => Promise<void> | undefined
  readonly inTransaction: (work: (transaction: SqlHandle | null) => Promise<void>) => Promise<void>
}
type OpenLibrary = (load: Load, place: string, log: (line: string) => void) => Library | Promise<Library>

const { LIBRARIES } = (await import(new URL('../support/store-libraries.mjs', import.meta.url).href)) as {
  readonly LIBRARIES: Readonly<Record<keyof typeof STORES, Readonly<Record<string, OpenLibrary>>>>
}
const STORES = { postgres: postgresStore, mysql: mysqlStore, sqlite: sqliteStore }
const RECORD = Buffer.from('the heron stands in the river')

const { load, pathOf, buildSqlite3 } = useProject([
  ...['pg@8.23.1', 'postgres@4.4.0', 'mysql2@3.27.0', 'better-sqlite3@13.3.0', 'sqlite3@6.0.1'],
  ...['knex@3.3.0', 'sequelize@6.37.8', 'drizzle-orm@0.45.4', 'typeorm@1.1.4', 'kysely@0.29.10'],
  ...['@prisma/adapter-pg@7.10.1', 'mongodb@8.0.0', 'mongoose@9.15.2', 'redis@6.4.0', 'ioredis@6.2.0'],
  ...['@types/better-sqlite3@9.6.0', '@types/node@26.6.13'],
])

async function openLibrary(open: OpenLibrary, place: string, lines: string[] = []): Promise<Library> {
  const library = await open(load, place, (line) => void lines.push(line))
  onTestFinished(async () => await library.close())
  return library
}

/** Appends inside a transaction of the host, and rolls that back. SQLite has one writer, so its append waits. */
async function appendDuringRollback({ inTransaction }: Library, store: ReadyStore, isSqlite: boolean) {
  let stored = Promise.resolve(false)
  const work = async (): Promise<void> => {
    stored = store.append('kept', 0, RECORD)
    await (isSqlite ? Promise.race([stored, new Promise((resolve) => setTimeout(resolve, 100))]) : stored)
    throw new Error('roll back')
  }
  await expect(inTransaction(work)).rejects.toThrow('roll back')
  return await stored
}

function describeLibraries(dialect: keyof typeof STORES, createDatabase: () => Promise<string>): void {
  const toStore = STORES[dialect]
  describe.each(Object.entries(LIBRARIES[dialect]))('with %s', (_name, open) => {
    it('passes checkStore, and writes no record into the query log', async () => {
      const [place, lines] = [await createDatabase(), [] as string[]]
      const handles = [await openLibrary(open, place, lines), await openLibrary(open, place, lines)]
      await Promise.all(handles.map(async ({ handle }) => await toStore(handle).read('first', 0)))
      await checkStore(() => toStore(handles.reverse()[0]!.handle))
      // `checkStore` writes a record of 400 KB. No statement is that long, or has a long word.
      expect(
        lines.filter((line) => line.length > 1000 || /\S{100}/.test(line)).map((line) => line.slice(0, 200)),
      ).toEqual([])
    })

    it("keeps a record if the host's transaction rolls back", async () => {
      const library = await openLibrary(open, await createDatabase())
      const store = toStore(library.handle)
      await store.read('kept', 0)
      expect(await appendDuringRollback(library, store, dialect === 'sqlite')).toBe(true)
      expect((await store.read('kept', 0)).map(({ record }) => RECORD.equals(record))).toEqual([true])
    })

    it('names the reason of a failure, without the statement and its record', async () => {
      const { handle } = await openLibrary(open, await createDatabase())
      const store = toStore(handle, { prefix: 'none_', createTables: false })
      const error = await store.append('a', 1, RECORD).catch((reason: unknown) => reason)
      expect(String(error)).toMatch(/none_block_/)
      expect(String(error)).not.toMatch(/INSERT|SELECT|heron/)
      expect(error).not.toHaveProperty('cause')
    })

    if (dialect !== 'sqlite')
      it('refuses a transaction as the handle', async () => {
        const { handle, inTransaction } = await openLibrary(open, await createDatabase())
        await toStore(handle).read('a', 0)
        await inTransaction(async (transaction) => {
          expect(() => toStore(transaction!)).toThrow(TypeError)
          await Promise.resolve()
        })
      })
  })
}

describePeer('postgresStore', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => await postgres.close())
  describeLibraries('postgres', async () => (await postgres.createDatabase()).url)

  it('needs a schema in its prefix if Sequelize has prependSearchPath', async () => {
    const { Sequelize } = load('sequelize') as {
      readonly Sequelize: new (url: string, options: object) => SqlHandle & Pick<Library, 'close'>
    }
    const { url } = await postgres.createDatabase()
    const sequelize = new Sequelize(url, { searchPath: 'tenant', dialectOptions: { prependSearchPath: true } })
    onTestFinished(async () => await sequelize.close())
    await expect(postgresStore(sequelize).read('a', 0)).rejects.toThrow(/prependSearchPath.*prefix must name a schema/)
    await checkStore(postgresStore(sequelize, { prefix: 'public.' }))
  })

  it('takes the entity manager of a data source of TypeORM', async () => {
    const { handle } = await openLibrary(LIBRARIES.postgres['TypeORM']!, (await postgres.createDatabase()).url)
    const { manager } = handle as SqlHandle & { readonly manager: SqlHandle }
    expect(await postgresStore(manager).append('a', 0, RECORD)).toBe(true)
  })
})

describePeer('mysqlStore', needs('mariadbd'), () => {
  let mariadb: TestMariadb
  beforeAll(async () => {
    mariadb = await startMariadb()
  })
  afterAll(async () => await mariadb.close())
  describeLibraries('mysql', async () => await mariadb.createDatabase())
})

describePeer('sqliteStore', lacksSqliteHeaders(), () => {
  beforeAll(buildSqlite3, BUILD_LIMIT_MS)
  describeLibraries('sqlite', async () => await Promise.resolve(join(tempDir(), 'shop.db')))

  it('with Sequelize in memory keeps a record over a rollback, for each store of that instance', async () => {
    const library = await openLibrary(LIBRARIES.sqlite['Sequelize']!, ':memory:')
    expect(await appendDuringRollback(library, sqliteStore(library.handle), true)).toBe(true)
    expect(await sqliteStore(library.handle).read('kept', 0)).toHaveLength(1)
    expect(await sqliteStore(library.handle, { prefix: 'other_' }).read('kept', 0)).toEqual([])
  })

  it('refuses a bare database of the package sqlite3, whose transactions it would join', () => {
    const db = new (load('sqlite3') as { Database: new (path: string) => SqlHandle }).Database(':memory:')
    expect(() => sqliteStore(db)).toThrow(TypeError)
  })
})

/** For each store, the packages and the declared types of their handles. */
const DECLARED_TYPES = {
  postgresStore: {
    pg: ['Pool'],
    postgres: ['Sql'],
    knex: ['Knex'],
    sequelize: ['Sequelize'],
    typeorm: ['DataSource', 'EntityManager'],
    'drizzle-orm/node-postgres': ['NodePgDatabase'],
    'drizzle-orm/postgres-js': ['PostgresJsDatabase'],
  },
  mysqlStore: { mysql2: ['Pool'], 'mysql2/promise': ['Pool'], 'drizzle-orm/mysql2': ['MySql2Database'] },
  sqliteStore: {
    'node:sqlite': ['DatabaseSync'],
    'better-sqlite3': ['Database'],
    'drizzle-orm/better-sqlite3': ['BetterSQLite3Database'],
  },
  mongoStore: { mongodb: ['Db'], mongoose: ['Connection'] },
  redisStore: {
    redis: ['RedisClientType', 'RedisClientPoolType', 'RedisClusterType', 'RedisSentinelType'],
    ioredis: ['Redis', 'Cluster'],
  },
}

it('each supported handle compiles by its declared type', { timeout: BUILD_LIMIT_MS }, () => {
  const root = join(import.meta.dirname, '../../..')
  const stores = join(root, 'dist/stores/index.js')
  const lines = Object.entries(DECLARED_TYPES).flatMap(([store, packages]) =>
    Object.entries(packages).flatMap(([from, types]) =>
      types.map((type) => `void ((given: import('${from}').${type}) => stores.${store}(given))`),
    ),
  )
  const wrong = '// @ts-expect-error\nvoid ((given: number) => stores.postgresStore(given))'
  writeFileSync(pathOf('host.ts'), [`import * as stores from ${JSON.stringify(stores)}`, ...lines, wrong].join('\n'))
  const flags = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', '--types', 'node', 'host.ts']
  const compiler = join(root, 'node_modules/typescript-native/bin/tsc')
  const { status, stdout } = spawnSync(process.execPath, [compiler, ...flags], { cwd: pathOf('.'), encoding: 'utf8' })
  expect([status, stdout]).toEqual([0, ''])
})
