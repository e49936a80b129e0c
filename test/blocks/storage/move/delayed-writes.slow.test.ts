import { openCa, type Store } from 'leastwise/identity/node'
import { moveBlocks } from 'leastwise/stores'
import { beforeEach, describe, expect, it } from 'vitest'
import { collectWarnings } from '../../../support/warnings.ts'
import { newGrant } from '../../machine/support.ts'
import {
  beforeAppend,
  contentAt,
  fullAt,
  move,
  NAMES,
  NEW,
  openServer,
  populate,
  reopen,
  unlockKey,
} from './support.ts'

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

it('a repeated move leaves one CA if the snapshots of both the move and targetIsLost were delayed', async () => {
  const [from, to, options] = [NEW.store(), NEW.store(), { blocks: ['ca'] as const, unlockKey }]
  await populate(from)
  await expect(move(from, fullAt(to, 'ca', 1), options)).rejects.toThrowCode('STORE_FAILED')
  const fillTarget = await timeOut(to.store, 'ca', async (slow) => await move(from, slow, options))
  const fillSource = await timeOut(
    from.store,
    'ca',
    async (slow) => await moveBlocks({ ...options, from: slow, targetIsLost: true }),
  )
  expect(await fillTarget()).toBe(true)
  await move(from, to, options)
  expect(await fillSource()).toBe(false)
  await expect(openCa({ ...from, unlockKey })).rejects.toThrowCode('STATE_MOVED')
  await (await openCa({ ...to, unlockKey })).close()
})

it('a repeated move succeeds if the first part of a large delayed snapshot arrives during it', async () => {
  const [from, to] = [NEW.store(), NEW.store()]
  {
    await using server = await openServer(from)
    await Promise.all(Array.from({ length: 5000 }, async () => await server.ca.evict(newGrant().nodeId)))
  }
  const content = await populate(from)
  await expect(move(from, fullAt(to, 'tokens', 1))).rejects.toThrowCode('STORE_FAILED')
  await move(beforeAppend(from, await timeOut(from.store, 'ca', reopen)), to)
  expect(await contentAt(to)).toBe(content)
  await expect(openCa({ ...from, unlockKey })).rejects.toThrowCode('STATE_MOVED')
})

describe('the last write of a move', () => {
  it.each(['reopened', 'moved elsewhere'])('is no success if the source was %s meanwhile', async (what) => {
    const [from, to] = [NEW.store(), NEW.store()]
    await populate(from)
    const slow = beforeAppend(to, async (name, index) => {
      if (name !== 'ca' || index !== 1) return
      await reopen(from)
      if (what !== 'reopened') await move(from, NEW.store())
    })
    const moving = move(from, slow)
    await expect(moving).rejects.toThrowCode('CLUSTER_EXISTS')
    await expect(moving).rejects.toThrow('the target is a second copy')
  })

  it.each([{ blocks: NAMES }, { blocks: ['ca'] as const }])(
    'of $blocks is a success only with a closed source, at whichever read it is reopened',
    async ({ blocks }) => {
      const codes: unknown[] = []
      for (let number = 1, reads = 1; number <= reads + 1; number += 1) {
        const from = NEW.store()
        await populate(from)
        reads = 0
        const read: Store['read'] = async (name, ...range) => {
          if (name === 'ca' && ++reads === number) await reopen(from)
          return await from.store.read(name, ...range)
        }
        await move({ store: { ...from.store, read } }, NEW.directory(), { blocks }).then(
          async () => await expect(contentAt(from)).rejects.toThrowCode('STATE_MOVED'),
          (error: unknown) => codes.push((error as { code: unknown }).code),
        )
      }
      expect(new Set(codes)).toEqual(new Set(['CLUSTER_EXISTS', 'STATE_MOVED']))
    },
  )

  it.each(['the source', 'its response', 'the next write'])('ends the advice to undo, if %s fails', async (what) => {
    const [from, to] = [NEW.store(), NEW.store()]
    const content = await populate(from)
    let isWritten = false
    const failAt = (step: string): void => {
      if (isWritten && step === what) throw new Error('the connection is lost')
    }
    const read: Store['read'] = async (...range) => {
      failAt('the source')
      return await from.store.read(...range)
    }
    const append: Store['append'] = async (name, index, record) => {
      failAt('the next write')
      const isStored = await to.store.append(name, index, record)
      isWritten ||= name === 'ca' && index === 1
      failAt('its response')
      return isStored
    }
    const moving = move({ store: { ...from.store, read } }, { store: { ...to.store, append } })
    await expect(moving).rejects.toThrow(/^(?!.*(undo|targetIsLost)).*the target is written/)
    expect(await contentAt(to)).toBe(content)
  })
})
