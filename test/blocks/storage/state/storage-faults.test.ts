import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createSerialQueue } from '@leastwise/base'
import { IdentityError } from 'leastwise/identity'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Block, openBlock } from '../../../../blocks/storage/src/block/open-block.ts'
import {
  openRecord,
  type Position,
  sealEvents,
  sealSnapshot,
} from '../../../../blocks/storage/src/state/records/store-records.ts'
import { callStore } from '../../../../blocks/storage/src/state/store-calls/call-store.ts'
import type { Store } from '../../../../blocks/storage/src/stores/store.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { openTable, spiedStore } from './support.ts'

const blockOn = async (store: Store): Promise<Block> =>
  await openBlock('tokens', { store }, IdentityError, async (block) => block)

/** Seals the next record of the store, without events, as another process would. */
async function nextRecord(store: Store, claimMs?: number) {
  const block = await blockOn(store)
  let position: Position | null = null
  for (const stored of await store.read('tokens', 0)) ({ position } = await openRecord(block, position, stored))
  return sealEvents(position!, '[]', claimMs)
}

async function appendAsAnother(store: Store, claimMs?: number): Promise<void> {
  const { index, record } = await nextRecord(store, claimMs)
  await store.append('tokens', index, record)
}

describe('a block in a store', () => {
  it('does not take a record without its first byte for a snapshot, which would erase the state', async () => {
    const { real } = spiedStore()
    const table = await openTable({ store: real })
    await table.set('evicted')
    let next = await nextRecord(real)
    while (next.record.includes(0x0a, 1)) next = await nextRecord(real)
    await real.append('tokens', next.index, next.record.subarray(1))
    await expect(table.sync()).rejects.toThrowCode('STATE_FILE_DAMAGED')
    expect(table.keys()).toEqual(['evicted'])
  })

  it('stays stopped after the snapshot of another state, also if one of its own state follows', async () => {
    const { real } = spiedStore()
    const [table, block] = [await openTable({ store: real }), await blockOn(real)]
    const { position } = await nextRecord(real)
    for (const [last, id] of ['another state', position.id].entries()) {
      const { index, record } = await sealSnapshot(block, { ...position, index: last, id }, [], null)
      expect(await real.append('tokens', index, record)).toBe(true)
      await expect(table.sync()).rejects.toThrowCode('STORE_ROLLED_BACK')
    }
  })

  it('retries a write whose index another process has taken and trimmed', async () => {
    const { store, real } = spiedStore()
    const [table, other] = [await openTable({ store }), await openTable({ store: real })]
    store.append.mockImplementationOnce(async () => {
      await other.set('secret')
      await other.remove('secret')
      return false
    })
    expect(await table.set('own')).toEqual({ own: '' })
  })

  it('does not repeat a large write that fails and then lands late', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store })
    store.append.mockImplementationOnce(async (...late) => {
      store.append.mockImplementationOnce(
        async (...next) => (await real.append(...late)) && (await real.append(...next)),
      )
      throw new Error('connection lost')
    })
    await expect(table.set('large', 'x'.repeat(1_100_000))).rejects.toThrowCode('STORE_FAILED')
    expect(table.keys()).toEqual(['large'])
  })

  it('begins a snapshot as soon as the claims of other processes have ended, and no earlier', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store })
    store.read.mockClear()
    for (const claimMs of [10_000, 10_000, undefined])
      store.read.mockImplementationOnce(async (...call) => {
        await appendAsAnother(real, claimMs)
        return await real.read(...call)
      })
    await table.remove('secret')
    // The fourth read verifies the snapshot before its trim.
    expect(store.read).toHaveBeenCalledTimes(4)
  })

  it('lets a read pass while a removal loses each of its claims', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store })
    let [losses, hasRead] = [0, false]
    store.append.mockImplementation(async (...call) => {
      if (losses === 2) void table.sync().then(() => (hasRead = true))
      if (!hasRead && (losses += 1) < 50) await appendAsAnother(real)
      return await real.append(...call)
    })
    await table.remove('secret')
    expect(losses).toBeLessThan(50)
  })

  it('fails all waiting calls after two timeouts, and not each after its own', async () => {
    const { store } = spiedStore()
    store.read.mockReturnValue(new Promise(() => undefined))
    const calls = callStore({ ...(await blockOn(store)), inTurn: createSerialQueue() }, store)
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const fails = async () =>
      await expect(calls.inTurn(async () => await calls.read(0))).rejects.toThrowCode('STORE_FAILED')
    await Promise.all([fails(), fails(), fails(), vi.advanceTimersByTimeAsync(600_000)])
    expect(store.read).toHaveBeenCalledTimes(2)
  })

  it('runs no late job after it has released its storage', async () => {
    const block = await blockOn(spiedStore().store)
    await block.methods(async () => undefined).close()
    expect(block.checkOpen).toThrowCode('ALREADY_CLOSED')
    await expect(block.inTurn(() => 'written')).rejects.toThrowCode('ALREADY_CLOSED')
  })
})

describe('a block in a directory refuses', () => {
  it('a state file that is no ordinary file', async () => {
    const directory = tempDir()
    mkdirSync(join(directory, 'tokens.state'), { mode: 0o700 })
    await expect(openTable({ directory })).rejects.toThrowCode('KEY_FILE_UNSAFE')
  })

  it('a path at which a system without /proc would shorten the name of the lock', requires('POSIX'), async () => {
    const directory = join(tempDir(), 'a').padEnd(104 - '/tokens.sock'.length, 'a')
    fakeFs('existsSync', (path, real) => path !== '/proc/self/fd' && real())
    await expect(openTable({ directory })).rejects.toThrow('too long for a socket')
  })
})
