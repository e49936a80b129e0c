import { describe, expect, it, vi } from 'vitest'
import { testStore } from '../../../../test/support/test-store.ts'
import { startBetweenAllCalls } from '../../support/first-start.ts'
import { replicasIn } from '../../support/replicas.ts'

describe('the first start of a manager on a store', () => {
  it('joins the cluster that another replica founds between any two calls', async () => {
    const tried = await startBetweenAllCalls(async (afterCall) => {
      const { store } = testStore()
      const held =
        <Given extends unknown[], Result>(method: (...given: Given) => Promise<Result>) =>
        async (...given: Given) =>
          await method(...given).finally(afterCall)
      return { slow: { store: { ...store, read: held(store.read), append: held(store.append) } }, quick: { store } }
    })
    expect(tried).toBeGreaterThan(5)
  }, 120_000)

  it('succeeds if the cluster was stored, but the append and the next read have failed', async () => {
    const { store } = testStore()
    const read = vi.fn(store.read)
    const append = vi.fn(store.append).mockImplementationOnce(async (...given) => {
      await store.append(...given)
      read.mockRejectedValueOnce(new Error('connection lost'))
      throw new Error('connection lost')
    })
    const { open } = replicasIn({ options: () => ({ store }) })
    const first = await open({ store: { ...store, read, append } })
    expect((await open()).id).toBe(first.id)
  })
})
