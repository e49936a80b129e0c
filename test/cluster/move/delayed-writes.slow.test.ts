import type { Store } from '@leastwise/identity/node'
import { beforeEach, describe, expect, it } from 'vitest'
import { collectWarnings } from '../../support/warnings.ts'
import { beforeAppend, contentAt, fullAt, move, NAMES, NEW, populate, reopen } from './support.ts'

beforeEach(() => void collectWarnings())

/** Lets `call` time out at its first write of a block. The result delivers that write, and tells if it was stored. */
async function timeOut(store: Store, block: string, call: (slow: { store: Store }) => Promise<void>) {
  const late: Parameters<Store['append']>[] = []
  const append: Store['append'] = async (...write) => {
    if (write[0] !== block) return await store.append(...write)
    late.push(write)
    throw new Error('Query read timeout')
  }
  await expect(call({ store: { ...store, append } })).rejects.toThrowCode('STORE_FAILED')
  return async () => await store.append(...late[0]!)
}

describe.each(['early in', 'late in', 'after'])('a delayed marker that arrives %s targetIsLost', (when) => {
  describe.each(['first', 'repeated'])('from a %s call of moveBlocks', (call) => {
    it.each(NAMES)('leaves "%s" open', async (block) => {
      const [from, to] = [NEW.store(), NEW.store()]
      const content = await populate(from)
      if (call === 'repeated') await expect(move(from, fullAt(to, 'tokens', 1))).rejects.toThrowCode('STORE_FAILED')
      const arrive = await timeOut(from.store, block, async (slow) => await move(slow, to))
      const racing = beforeAppend(from, async (name) => (when === 'early in' || name === block) && (await arrive()))
      await reopen(when === 'after' ? from : racing)
      expect(await arrive()).toBe(false)
      expect(await contentAt(from)).toBe(content)
    })
  })
})

describe.each(['during', 'after'])('a delayed snapshot of targetIsLost that arrives %s the repeated move', (when) => {
  it.each(NAMES)('leaves "%s" closed in the source', async (block) => {
    const [from, to] = [NEW.store(), NEW.store()]
    const content = await populate(from)
    await expect(move(from, fullAt(to, 'tokens', 1))).rejects.toThrowCode('STORE_FAILED')
    const arrive = await timeOut(from.store, block, reopen)
    await move(when === 'during' ? beforeAppend(from, arrive) : from, to)
    expect(await arrive()).toBe(false)
    const { record } = (await from.store.read(block, 0)).at(-1)!
    expect(Buffer.from(record).toString()).toContain(`leastwise-${block} 4 moved`)
    expect(await contentAt(to)).toBe(content)
  })
})
