import { AsyncLocalStorage } from 'node:async_hooks'
import { memoryStore, openCa, type Store } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it, onTestFinished, vi } from 'vitest'

it('reads for all blocks of a store at the same moments, never later, and each in its own async context', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const owner = new AsyncLocalStorage<string>()
  const records = memoryStore()
  const startedAt = Date.now()
  const reads: string[] = []
  const store: Store = {
    ...records,
    pollMs: 1000,
    read: async (name, from) => {
      reads.push(`${name} for ${owner.getStore()} at ${Date.now() - startedAt}`)
      return await records.read(name, from)
    },
  }
  async function readsWithin(ms: number): Promise<readonly string[]> {
    reads.length = 0
    await vi.advanceTimersByTimeAsync(ms)
    return reads.toSorted()
  }

  const ca = await owner.run('one', async () => await openCa({ store }))
  await vi.advanceTimersByTimeAsync(300)
  await using _tokens = await owner.run('two', async () => await openJoinTokens({ store, trustBundle: ca.trustBundle }))
  expect(await readsWithin(2000)).toEqual([
    'ca for one at 1000',
    'ca for one at 2000',
    'tokens for two at 1000',
    'tokens for two at 2000',
  ])

  await ca.close()
  expect(await readsWithin(2000)).toEqual(['tokens for two at 3000', 'tokens for two at 4000'])
})
