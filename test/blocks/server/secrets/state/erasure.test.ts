import { readFileSync, writeFileSync } from 'node:fs'
import { createManualClock, openSecrets, type SecretsOptions } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { collectWarnings } from '../../../../support/warnings.ts'
import sample from '../../../../vectors/secrets/deferred-erasure.json' with { type: 'json' }
import { newKey, spiedStore } from '../../../storage/state/support.ts'

const NOW = 1_800_000_000_000
const SHARED = { unlockKey: newKey('A'), ca: { clusterId: 'c', node: async () => ({}), evictions: async () => '' } }

/** Opens a server with the secret `db`. The timers run only in `pass`. */
async function setUp(deferErasure = true) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const { store, real, rows, written } = spiedStore()
  const open = async (laterMs = 0, more: Pick<SecretsOptions, 'deferErasure'> = {}) => {
    const opened = await openSecrets({ ...SHARED, ...more, store, clock: createManualClock({ now: NOW + laterMs }) })
    onTestFinished(opened.close)
    return opened
  }
  const secrets = await open(0, deferErasure ? { deferErasure } : {})
  await secrets.put('db', 'leaked')
  const record = written.at(-1)
  return {
    ...{ store, real, open, secrets },
    isStored: () => rows.get('secrets')!.some((row) => row.record === record),
    rewrites: () => written.filter((bytes) => Buffer.from(bytes).includes('leastwise-secrets')).length - 1,
  }
}

async function pass(ms: number, ...servers: readonly { readonly list: () => Promise<unknown> }[]): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms)
  for (const server of servers) await server.list()
}

describe('secrets.remove', () => {
  it('erases the value at once by default', async () => {
    const { secrets, isStored } = await setUp(false)
    await secrets.remove('db')
    expect(isStored()).toBe(false)
  })

  it('erases the value when it is repeated, if a failed call has taken effect', async () => {
    const { secrets, store, real, isStored } = await setUp(false)
    store.append.mockImplementationOnce(async (...given) => {
      await real.append(...given)
      store.read.mockRejectedValue(new Error('gone'))
      throw new Error('gone')
    })
    await expect(secrets.remove('db')).rejects.toThrowCode('STORE_FAILED')
    store.read.mockImplementation(real.read)
    expect([await secrets.list(), isStored()]).toEqual([[], true])
    await expect(secrets.remove('db')).rejects.toThrowCode('SECRET_UNKNOWN')
    expect(isStored()).toBe(false)
  })

  it('deletes nothing from the store if it is refused', async () => {
    const { secrets, store } = await setUp(false)
    await secrets.remove('db')
    await expect(secrets.remove('db')).rejects.toThrowCode('SECRET_UNKNOWN')
    expect(store.trim).toHaveBeenCalledOnce()
  })
})

describe('with deferErasure', () => {
  it('a secret is gone at once, and four servers erase the removals of a minute with one rewrite', async () => {
    const { secrets, open, isStored, rewrites } = await setUp()
    const servers = [secrets, await open(), await open(), await open()]
    for (let job = 0; job < 5; job += 1) {
      await secrets.remove('db')
      for (const server of servers) expect(await server.list()).toEqual([])
      await secrets.put('db', 'next')
      await pass(10_000, ...servers)
    }
    expect([isStored(), rewrites()]).toEqual([true, 0])
    await pass(10_000, ...servers)
    expect(isStored()).toBe(false)
    for (const server of servers) await server.close()
    expect(rewrites()).toBe(1)
  })

  it('close erases the value of a removal that has begun', async () => {
    const { secrets, isStored } = await setUp()
    await Promise.all([secrets.remove('db'), secrets.close()])
    expect(isStored()).toBe(false)
  })

  it('a second server deletes the old records if the first one has written only its snapshot', async () => {
    const [{ secrets, store, open, isStored, rewrites }, warnings] = [await setUp(), collectWarnings('')]
    await secrets.remove('db')
    const second = await open()
    store.trim.mockRejectedValueOnce(new Error('gone'))
    await secrets.close()
    for (const name of ['a', 'b']) await second.put(name, 'value')
    expect([isStored(), warnings().length]).toEqual([true, 1])
    await pass(60_000, second)
    expect([isStored(), rewrites()]).toEqual([false, 1])
  })

  it('a start whose erasure fails warns, and erases a minute later', async () => {
    const [{ secrets, store, open, isStored }, warnings] = [await setUp(), collectWarnings('')]
    await secrets.remove('db')
    vi.clearAllTimers()
    store.append.mockRejectedValueOnce(new Error('read-only'))
    const next = await open(60_000)
    expect([isStored(), warnings()]).toEqual([true, [expect.stringContaining('will be erased later')]])
    await pass(60_000, next)
    expect(isStored()).toBe(false)
  })

  it('a start does not wait for an erasure that the store holds back', async () => {
    const { secrets, store, real, open, isStored } = await setUp()
    await secrets.remove('db')
    vi.clearAllTimers()
    store.append.mockImplementationOnce(async (...given) => {
      await vi.advanceTimersByTimeAsync(1000)
      await opening
      return await real.append(...given)
    })
    const opening = open(60_000)
    await pass(0, await opening)
    expect(isStored()).toBe(false)
  })

  it('a value other than true or false is refused', async () => {
    const opening = openSecrets({ ...SHARED, store: spiedStore().store, deferErasure: 'false' as never })
    await expect(opening).rejects.toThrow(/deferErasure.*true or false/)
  })
})

describe.each(['removed', 'replaced'])('a value that a server has %s before its crash', (kind) => {
  async function crash() {
    const made = await setUp()
    await (kind === 'removed' ? made.secrets.remove('db') : made.secrets.put('db', 'next'))
    vi.clearAllTimers()
    return made
  }

  it('is erased after the rest of its minute', async () => {
    const { open, isStored } = await crash()
    const next = await open(50_000)
    expect(isStored()).toBe(true)
    await pass(10_000, next)
    expect(isStored()).toBe(false)
  })

  it.each([60_000, -3_600_000])('is erased by a start whose clock is %i ms later', async (laterMs) => {
    const { open, isStored } = await crash()
    await open(laterMs)
    expect(isStored()).toBe(false)
  })
})

it('a state file of release 0.10.0 with a deferred erasure opens without the secret, and loses its value', async () => {
  const directory = tempDir()
  writeFileSync(`${directory}/secrets.state`, sample.file, { mode: 0o600 })
  await using secrets = await openSecrets({ ...SHARED, directory, unlockKey: sample.unlockKey })
  expect((await secrets.list()).map(({ name }) => name)).toEqual(['kept'])
  const countLines = (text: string): number => text.trim().split('\n').length
  expect([sample.file, readFileSync(`${directory}/secrets.state`, 'latin1')].map(countLines)).toEqual([5, 2])
})
