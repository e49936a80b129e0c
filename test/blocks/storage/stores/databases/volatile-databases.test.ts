import { mysqlStore, postgresStore, redisStore } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'

const RECORD = Uint8Array.of(1)
const REFUSAL = 'a crash of this database would lose a new state'

function mockRedis(config: () => unknown, info = 'aof_enabled:0') {
  collectWarnings()
  const call = vi.fn(() => 1)
  return { call, store: redisStore({ sendCommand: () => 0, call, config, info: () => info } as never) }
}

describe('redisStore', () => {
  it.each([
    ['a list', ['appendfsync', 'always', 'appendonly', 'no']],
    ['an object', { appendonly: 'no' }],
    ['a map', new Map([['appendonly', 'no']])],
  ])('refuses only the first record if CONFIG GET shows appendonly no in %s', async (_, settings) => {
    const { store, call } = mockRedis(() => settings)
    await expect(store.append('a', 0, RECORD)).rejects.toThrow(REFUSAL)
    expect(call).not.toHaveBeenCalled()
    expect(await store.append('b', 1, RECORD)).toBe(true)
  })

  it('takes the first record once the setting is changed', async () => {
    const settings = { appendonly: 'no' }
    const { store } = mockRedis(() => settings)
    await expect(store.append('a', 0, RECORD)).rejects.toThrow(REFUSAL)
    settings.appendonly = 'yes'
    expect(await store.append('a', 0, RECORD)).toBe(true)
  })

  it('does not judge a primary by the settings of its replica', async () => {
    const { store } = mockRedis(() => ({ appendonly: 'no' }), 'role:slave')
    await expect(store.append('a', 0, RECORD)).rejects.toThrow('connect to the primary')
  })

  it('goes on if the server hides CONFIG', async () => {
    const { store } = mockRedis(async () => await Promise.reject(new Error('ERR unknown command')))
    expect(await store.append('a', 0, RECORD)).toBe(true)
  })

  it('goes on after two seconds without an answer', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    let noteQuestion = (): void => undefined
    const asked = new Promise<void>((resolve) => (noteQuestion = resolve))
    const { store, call } = mockRedis(async () => await new Promise(() => noteQuestion()))
    const appending = store.append('a', 0, RECORD)
    await asked
    await vi.advanceTimersByTimeAsync(1999)
    expect(call).not.toHaveBeenCalled()
    await vi.advanceTimersByTimeAsync(1)
    expect(await appending).toBe(true)
  })
})

it.each([
  ['postgresStore', 'relpersistence', 'SET LOGGED', postgresStore],
  ['mysqlStore', 'MyISAM', 'InnoDB', mysqlStore],
])('%s refuses only the first record in a table that a crash loses', async (_, condition, remedy, open) => {
  collectWarnings()
  const query = (sql: string): unknown => {
    const question = sql.split(' UNION ALL ').find((part) => part.includes(condition))
    if (question !== undefined) return [{ found: /finding \d+/.exec(question)![0] }]
    if (sql.startsWith('INSERT')) return { affectedRows: 1 }
    return sql.startsWith('WITH won') ? [{ name: 'b' }] : []
  }
  const store = open({ query })
  await expect(store.append('a', 0, RECORD)).rejects.toThrow(remedy)
  expect(await store.append('b', 1, RECORD)).toBe(true)
})
