import { join } from 'node:path'
import { mongoStore, mysqlStore, postgresStore, sqliteStore } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { withoutPileUp } from '../../../../blocks/storage/src/stores/databases/sql-retries.ts'
import { query } from '../../../../blocks/storage/src/stores/databases/sql-statements.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const RECORD = Uint8Array.of(1)
const noRows = (): unknown[] => []
const failWith = (code: number | string) => async (): Promise<never> =>
  await Promise.reject(Object.assign(new Error('the driver has failed'), { code }))

describe('a ready-made store refuses', () => {
  it.each([
    ['a transaction of an ORM', { rollback: noRows, $client: { query: noRows } }],
    ['an ORM on a single connection', { $client: { query: noRows, release: noRows } }],
  ])('%s, where a rollback would undo its records', (_, handle) => {
    expect(() => postgresStore(handle)).toThrow('a single connection or a transaction')
  })

  it('a pool of MySQL without autocommit, which would lose acknowledged records', async () => {
    const store = mysqlStore(
      { query: (sql) => (sql.includes('@@autocommit') ? [{ found: 1 }] : []) },
      { createTables: false },
    )
    await expect(store.read('ca', 0)).rejects.toThrow('autocommit is off')
  })

  it('a data source of TypeORM that is not initialized', async () => {
    const source = { query: noRows, options: { type: 'better-sqlite3' }, driver: {} }
    await expect(sqliteStore(source, { createTables: false }).read('ca', 0)).rejects.toThrow('not initialized')
  })

  it('an SQLite file in a missing directory', async () => {
    const store = sqliteStore(join(tempDir(), 'missing', 'data.db'), { createTables: false })
    await expect(store.read('ca', 0)).rejects.toThrow('directory of the SQLite file does not exist')
  })

  it('a statement that has waited 40 seconds behind a lock on its table', async () => {
    const [read, findLockWait] = [query('read'), query('find a lock')]
    using now = vi.spyOn(performance, 'now').mockReturnValue(0)
    const runOnce = vi
      .fn<() => unknown>(noRows)
      .mockReturnValueOnce(new Promise(noRows))
      .mockReturnValueOnce([{ found: 1 }])
    const run = withoutPileUp(runOnce, findLockWait)
    void run(read)
    now.mockReturnValueOnce(0).mockReturnValue(40_000)
    await expect(run(read)).rejects.toThrow('holds a lock on the table')
  })
})

it.each([
  ['Sequelize on another database', { authenticate: noRows, options: { dialect: 'postgres' } }],
  ['another library with the options of Sequelize', { options: { dialect: 'sqlite' } }],
])('sqliteStore does not fall back to memory for %s', async (_, handle) => {
  const store = sqliteStore({ ...handle, query: failWith('DOWN') }, { createTables: false })
  await expect(store.read('ca', 0)).rejects.toThrow('the driver has failed')
})

describe('an append that has lost a race returns false', () => {
  it('in MySQL', async () => {
    const pool = { query: (sql: string) => (sql.includes('INSERT') ? failWith('ER_DUP_ENTRY')() : []) }
    expect(await mysqlStore(pool, { createTables: false }).append('ca', 1, RECORD)).toBe(false)
  })

  it.each([0, 1])('in MongoDB, at the index %i', async (index) => {
    const documents = { insertOne: failWith(11_000), findOne: async () => null }
    expect(await mongoStore({ collection: () => documents }).append('ca', index, RECORD)).toBe(false)
  })
})

describe('the prefix of a store', () => {
  it.each([
    ['temp.', 1, sqliteStore],
    ['temp.shop_', 1, sqliteStore],
    ['temp_', 0, sqliteStore],
    ['pg_temp.', 1, postgresStore],
    ['pg_temp_3.', 1, postgresStore],
    ['temp.', 0, postgresStore],
  ])('%s gives %i warnings of temporary tables', async (prefix, count, open) => {
    const warnings = collectWarnings('LEASTWISE_STORE_NOT_DURABLE')
    await open({ query: noRows }, { prefix }).read('ca', 0)
    expect(warnings()).toEqual(Array(count).fill(expect.stringContaining(`"${prefix}" names temporary tables`)))
  })

  it.each([
    ['near "order": syntax error', 'the prefix "order." begins with an SQL keyword'],
    ['unknown database order', 'the prefix "order." names no attached database'],
    ['disk I/O error', /error$/],
  ])('is blamed for the error %s of SQLite only if it is the cause', async (message, expected) => {
    const fail = async (): Promise<never> => await Promise.reject(new Error(message))
    await expect(sqliteStore({ query: fail }, { prefix: 'order.' }).read('ca', 0)).rejects.toThrow(expected)
  })
})
