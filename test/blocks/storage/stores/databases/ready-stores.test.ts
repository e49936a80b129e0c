import { execFileSync } from 'node:child_process'
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  mongoStore,
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '@leastwise/storage/stores/databases/ready-stores.ts'
import { storeTables } from '@leastwise/storage/stores/databases/store-tables.ts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'

const RECORD = Uint8Array.of(1, 2, 3)
const EMPTY = { query: () => [] }
const OPEN = {
  postgresStore: (options: object) => postgresStore(EMPTY, options),
  mysqlStore: (options: object) => mysqlStore(EMPTY, options),
  sqliteStore: (options: object) => sqliteStore(EMPTY, options),
  mongoStore: (options: object) => mongoStore({ collection: () => null }, options),
  redisStore: (options: object) => redisStore({ sendCommand: () => [] }, options),
}

/** A store whose database fails with each of these errors in turn, and then has no rows. */
function failingWith(...errors: Error[]) {
  const query = (): readonly unknown[] => {
    if (errors.length > 0) throw errors.shift()!
    return []
  }
  return postgresStore({ query }, { createTables: false })
}
const coded = (code: string, message = ''): Error => Object.assign(new Error(message), { code })

describe.each(Object.entries(OPEN))('%s', (call, open) => {
  it('passes pollMs on, and has no such member without that option', () => {
    expect(open({ pollMs: 5000 }).pollMs).toBe(5000)
    expect(open({})).not.toHaveProperty('pollMs')
  })

  it('refuses a pollMs out of range', () => {
    for (const pollMs of [9, 60_001]) expect(() => open({ pollMs })).toThrow(RangeError)
  })

  it.each([
    { prefix: 'a; DROP TABLE b' },
    { prefix: 'a'.repeat(41) },
    { pollMs: '5000' },
    { pollMs: 0 },
    { pollMS: 1 },
  ])('refuses the options %j', (options) => {
    expect(() => open(options)).toThrow(new RegExp(`^${call}`))
  })

  it('rejects a name or an index that no store can hold', async () => {
    for (const name of ['', 'a/b', 'a'.repeat(101)]) await expect(open({}).read(name, 0)).rejects.toThrow(TypeError)
    for (const index of [-1, 0.5]) await expect(open({}).append('a', index, RECORD)).rejects.toThrow(TypeError)
  })
})

it.each([undefined, null, '', {}, Promise.resolve(EMPTY)])('each ready-made store refuses the handle %o', (handle) => {
  for (const open of [postgresStore, mysqlStore, sqliteStore, mongoStore, redisStore])
    expect(() => open(handle as never)).toThrow(/Store: the first argument is not a supported \w+; give/)
})

it('storeTables puts the prefix before each table, and refuses an unknown dialect', () => {
  const tables = storeTables('postgres', { prefix: 'shop.a_' }).map((statement) => statement.split(' ')[5])
  expect(tables).toEqual(['shop.a_block_names', 'shop.a_block_records'])
  expect(() => storeTables('mariadb' as never)).toThrow("give 'postgres', 'mysql' or 'sqlite'")
})

describe('a ready-made store in SQL', () => {
  it('repeats a statement after a deadlock, and not after another failure', async () => {
    expect(await failingWith(coded('40P01'), new Error('query', { cause: coded('40001') })).read('a', 0)).toEqual([])
    const refused = coded('ECONNREFUSED', 'connect ECONNREFUSED 127.0.0.1:40001')
    await expect(failingWith(refused).read('a', 0)).rejects.toThrow(/^connect ECONNREFUSED/)
  })

  it('names the code of a failure that has no message', async () => {
    const wrapped = Object.assign(new Error('SELECT 1'), { parent: coded('ECONNREFUSED') })
    await expect(failingWith(wrapped).read('a', 0)).rejects.toMatchObject({
      code: 'ECONNREFUSED',
      message: 'ECONNREFUSED',
    })
  })

  it('serves later calls although its first query never ends', async () => {
    const answers = [new Promise(() => undefined)]
    const store = postgresStore({ query: () => answers.shift() ?? [] })
    expect(await Promise.race([store.read('a', 0), store.read('a', 0)])).toEqual([])
  })

  it('on SQLite lets the event loop run between two statements', async () => {
    const [store, order] = [sqliteStore(EMPTY), [] as string[]]
    await store.read('a', 0)
    for (const index of [0, 1]) {
      setImmediate(() => order.push('host'))
      await store.append('a', index, RECORD)
      order.push('store')
    }
    expect(order).toEqual(['host', 'store', 'host', 'store'])
  })

  it('takes columns that the library has renamed', async () => {
    const store = postgresStore({ query: () => [{ At: 7n, Record: 'AQ\nID' }] })
    expect(await store.read('a', 0)).toEqual([{ index: 7, record: Buffer.from(RECORD) }])
  })

  it.each([
    { at: 0, record: 'AQID' },
    { at: {}, record: RECORD },
  ])('fails if the driver has changed the type of a column: %j', async (row) => {
    await expect(sqliteStore({ query: () => [row] }).read('a', 0)).rejects.toThrow('changed the type of a column')
  })

  it('fails if a result does not say whether a record is stored', async () => {
    const query = (sql: string): object => (sql.includes('@@autocommit') ? [] : {})
    await expect(mysqlStore({ query }).append('a', 1, RECORD)).rejects.toThrow('no affectedRows')
    await expect(postgresStore({ query }).append('a', 1, RECORD)).rejects.toThrow('no list of rows')
  })
})

describe('a ready-made store that may create its tables', () => {
  /** Returns how many statements have created tables, and the failure of the first read. */
  async function startWith(...errors: Error[]): Promise<readonly [number, string]> {
    let created = 0
    const query = (sql: string): readonly unknown[] => {
      if (sql.includes('WHERE 1 = 0') && errors.length > 0) throw errors.shift()!
      if (sql.includes('CREATE')) created += 1
      return []
    }
    const failure = await postgresStore({ query }).read('a', 0).then(String, String)
    return [created, failure]
  }

  it.each([
    coded('42P01', 'Relation »block_records« existiert nicht'),
    coded('ER_NO_SUCH_TABLE'),
    new Error('SQLITE_ERROR: no such table: block_records'),
    new Error("Table 'shop.block_records' doesn't exist"),
  ])('creates them after %s', async (error) => {
    expect(await startWith(error)).toEqual([1, ''])
  })

  it.each([
    coded('ECONNRESET', 'read ECONNRESET'),
    new Error('Connection terminated unexpectedly'),
    coded('57P01', 'shutdown'),
    coded('28P01', 'password authentication failed'),
  ])('creates none after %s, and retries once', async (error) => {
    expect(await startWith(error)).toEqual([0, ''])
    expect(await startWith(error, error)).toEqual([0, expect.stringContaining(error.message)])
  })

  it('creates none if the role may not read them all', async () => {
    expect(await startWith(coded('42501'), coded('42501'))).toEqual([0, ''])
  })

  it.each([
    new Error('query failed'),
    coded('ERR_DATABASE', 'query failed'),
    new Error('Runtime error on the connection main'),
  ])("creates them if the host's function replaces the driver's error by %s", async (error) => {
    expect(await startWith(error, error)).toEqual([1, ''])
  })
})

describe('postgresStore without an answer about its rights', () => {
  function open(...errors: Error[]) {
    const writes: boolean[] = []
    const query = (sql: string): readonly unknown[] => {
      if (!sql.includes('has_function_privilege')) {
        if (sql.startsWith('WITH won')) writes.push(sql.includes('set_config'))
        return [{}]
      }
      if (errors.length > 0) throw errors.shift()!
      return [{ found: 'allowed' }]
    }
    return { store: postgresStore({ query }), writes }
  }

  it('writes without set_config if a mock refuses the question, and asks again', async () => {
    const { store, writes } = open(...Array.from({ length: 2 }, () => coded('ERR_ASSERTION', 'unknown statement')))
    for (const index of [1, 2]) await store.append('a', index, RECORD)
    expect(writes).toEqual([false, true])
  })

  it('does not take a lost connection for a refusal', async () => {
    const { store, writes } = open(coded('ECONNRESET'), coded('57P03'), new Error('query failed'))
    await expect(store.append('a', 1, RECORD)).rejects.toMatchObject({ code: '57P03' })
    await store.append('a', 1, RECORD)
    expect(writes).toEqual([true])
  })
})

it("sqliteStore follows a host's adapter to its next database", async () => {
  let current = 0
  const prepare = (sql: string) => {
    const at = current
    return { all: () => (sql.includes('finding') ? [] : [{ at, record: RECORD }]) }
  }
  const adapter = { prepare, exec: () => undefined }
  for (current of [0, 1]) expect(await sqliteStore(adapter).read('a', 0)).toMatchObject([{ index: current }])
})

it('sqliteStore works under fake timers that were there before its import', () => {
  const program = `const never = () => new Promise(() => {})
    globalThis.setImmediate = require('node:timers').setImmediate = require('node:timers/promises').setImmediate = never
    import('leastwise/identity/node').then(({ sqliteStore }) => sqliteStore({ query: () => [] }).read('a', 0)).then(console.log)`
  expect(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' })).toBe('[]\n')
})

describe('a ready-made store whose server does not tell its settings', () => {
  const refuse = (): never => {
    throw new Error('not permitted')
  }
  it.each([
    ['refuses', refuse],
    ['ignores', async (): Promise<never> => await new Promise(() => undefined)],
  ])('works without a warning if the server %s the question', async (_how, ask) => {
    const warnings = collectWarnings()
    const query = (sql: string): unknown => {
      if (sql.includes('finding') || sql.includes('pg_class')) return ask()
      return sql.includes('INSERT') ? Object.assign([{}], { rows: [{}], 0: { affectedRows: 1 } }) : []
    }
    const documents = { findOne: () => null, insertOne: async () => await Promise.resolve(), updateOne: () => ({}) }
    const mongo = { collection: () => documents, command: ask }
    const redis = { sendCommand: (words: string[]) => (words.length > 5 ? 1 : []), info: ask, configGet: ask }
    const inSql = [postgresStore, mysqlStore, sqliteStore].map((open) => open({ query }))
    for (const store of [...inSql, mongoStore(mongo), redisStore(redis)])
      expect([await store.read('a', 0), await store.append('a', 0, RECORD)]).toEqual([[], true])
    await nextTurn()
    expect(warnings()).toEqual([])
  })

  it('shows a loss of records as it is', async () => {
    const rows = [[{ at: 3, record: 'AQID' }]]
    const store = postgresStore(
      { query: (sql) => (sql.includes('finding') ? refuse() : (rows.shift() ?? [])) },
      { createTables: false },
    )
    expect([(await store.read('a', 3)).length, await store.read('a', 3)]).toEqual([1, []])
  })
})

it('an SQL store sends a statement again if its overdue copy waits for no lock', async () => {
  const answers = [new Promise(() => undefined)]
  const query = vi.fn((_sql: string) => answers.shift() ?? [])
  const store = postgresStore({ query }, { createTables: false })
  void store.read('a', 0)
  await vi.waitUntil(() => answers.length === 0, 30_000)
  const later = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 10_000)
  onTestFinished(() => later.mockRestore())
  expect([await store.read('a', 0), await store.read('a', 0)]).toEqual([[], []])
  expect(query.mock.calls.filter(([sql]) => sql.includes('pg_locks'))).toHaveLength(1)
})

it('sqliteStore takes a BLOB as an ArrayBuffer, as libSQL gives it', async () => {
  const store = sqliteStore({ query: () => [{ at: 0, record: RECORD.slice().buffer }] })
  expect(await store.read('a', 0)).toEqual([{ index: 0, record: Buffer.from(RECORD) }])
})

it('sqliteStore warns of the deferred transactions of Sequelize, and not of immediate ones', async () => {
  const warnings = collectWarnings()
  for (const transactionType of ['IMMEDIATE', 'DEFERRED']) {
    const options = { dialect: 'sqlite', storage: 'shop.db', transactionType }
    const sequelize = { ...EMPTY, authenticate: () => undefined, options }
    await sqliteStore(sequelize).read('a', 0)
  }
  expect(warnings()).toEqual([expect.stringContaining("transactionType: 'IMMEDIATE'")])
})

it.each([
  ['a single server', {}, [{ writeConcern: { w: 1, journal: true } }]],
  ['a replica set', { setName: 'shop' }, []],
  ['a router', { msg: 'isdbgrid' }, []],
])("mongoStore adds a write without w: 'majority' only where it must: %s", async (_kind, hello, added) => {
  const updateOne = vi.fn((..._given: unknown[]) => ({}))
  const documents = { findOne: () => null, insertOne: async () => await Promise.resolve(), updateOne }
  const db = { collection: () => documents, command: () => hello }
  const store = mongoStore(db)
  await store.read('a', 0)
  await nextTurn()
  expect(await store.append('a', 0, RECORD)).toBe(true)
  expect(updateOne.mock.calls.map(([, , options]) => options)).toEqual(added)
})

it('mongoStore does not take a secondary that lags for a rollback', async () => {
  const [heads, warnings] = [[{ first: 4, index: 4, record: RECORD }], collectWarnings()]
  const db = { collection: () => ({ findOne: () => heads[0] ?? null }), command: () => ({ secondary: true }) }
  const store = mongoStore(db)
  expect(await store.read('a', 4)).toHaveLength(1)
  heads.pop()
  await expect(store.read('a', 4)).rejects.toThrow('replica')
  expect(warnings()).toEqual([expect.stringContaining('connect to the primary')])
})
