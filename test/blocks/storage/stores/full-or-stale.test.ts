import { describe, expect, it, vi } from 'vitest'
import { isStoreFull } from '../../../../blocks/storage/src/failures/failure-reason.ts'
import {
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '../../../../blocks/storage/src/stores/databases/ready-stores.ts'
import type { Store } from '../../../../blocks/storage/src/stores/store.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { openTable } from '../state/support.ts'

const RECORD = Uint8Array.of(0, 255)
const failsAsFull = async (store: Store): Promise<unknown> =>
  await store.append('a', 1, RECORD).then(() => 'stored', isStoreFull)

describe('a used-up quota', () => {
  const error = Object.assign(new Error('Unknown system error -122'), { errno: -122, code: 'UNKNOWN' })

  it("counts as full in a host's store", () => {
    expect(isStoreFull(new Error('failed', { cause: error }))).toBe(true)
  })

  it('gives DISK_FULL for the lock of a directory', requires('POSIX'), async () => {
    fakeFs('linkSync', () => {
      throw error
    })
    await expect(openTable({ directory: tempDir() })).rejects.toThrowCode('DISK_FULL')
  })
})

it.each([
  ['master', true],
  ['replica', false],
  ['unknown', false],
])('MISCONF of a server with the role %s counts as full: %s', async (role, isFull) => {
  const sendCommand = async ([command]: readonly string[]): Promise<unknown> => {
    if (command === 'HELLO') return ['role', role]
    throw new Error('MISCONF unable to persist to disk')
  }
  expect(await failsAsFull(redisStore({ sendCommand }))).toBe(isFull)
})

it('SQLite without a journal counts as full only on a full disk', requires('mount'), async () => {
  const disk = mountSmallDisk()
  const query = (sql: string): unknown => {
    if (sql.startsWith('INSERT')) throw new Error('unable to open database file')
    return [{ file: disk.path }]
  }
  expect(await failsAsFull(sqliteStore({ query }))).toBe(false)
  disk.fill()
  expect(await failsAsFull(sqliteStore({ query }))).toBe(true)
})

describe('mysqlStore', () => {
  function mockMysql(findReadOnly: () => unknown[]) {
    const insert = vi.fn((_sql: string) => ({ affectedRows: 1 }))
    const query = (sql: string): unknown => {
      if (sql.startsWith('INSERT')) return insert(sql)
      return /@@read_only.*FOR UPDATE/.test(sql) ? findReadOnly() : []
    }
    return { store: mysqlStore({ query }), insert }
  }

  it('asks for read_only before each append, and sends none while it is on', async () => {
    const findReadOnly = vi.fn((): unknown[] => [])
    const { store, insert } = mockMysql(findReadOnly)
    expect(await store.append('a', 1, RECORD)).toBe(true)
    findReadOnly.mockReturnValueOnce([{ found: 1 }])
    await expect(store.append('a', 2, RECORD)).rejects.toThrow('connect to the primary')
    expect(insert).toHaveBeenCalledExactlyOnceWith(expect.not.stringContaining('read_only'))
    expect(await store.append('a', 2, RECORD)).toBe(true)
  })

  it.each([
    ['ER_UNKNOWN_SYSTEM_VARIABLE', true],
    ['ECONNRESET', expect.stringContaining('ECONNRESET')],
  ])('judges the error %s of that question', async (code, expected) => {
    const { store } = mockMysql(() => {
      throw Object.assign(new Error('failed'), { code })
    })
    expect(await store.append('a', 1, RECORD).catch(String)).toEqual(expected)
  })
})

describe('postgresStore', () => {
  it("sends a record as base64, through query of Neon's HTTP driver", async () => {
    const neon = { query: vi.fn((..._given: unknown[]) => []), unsafe: vi.fn() }
    await postgresStore(neon).append('a', 1, RECORD)
    expect(neon.query).toHaveBeenCalledWith(expect.stringContaining('INSERT'), ['a', 1, 'AP8='])
    expect(neon.unsafe).not.toHaveBeenCalled()
  })

  it('sends no statement whose schema depends on the last tenant of Sequelize', async () => {
    const options = { dialectOptions: { prependSearchPath: true } }
    const sequelize = { query: vi.fn(() => []), authenticate: vi.fn(), options }
    await expect(postgresStore(sequelize).read('a', 0)).rejects.toThrow('prependSearchPath')
    expect(sequelize.query).not.toHaveBeenCalled()
  })
})
