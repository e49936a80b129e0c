import { memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { storeContract } from '../../../../ports/store.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { ask, closedAtEnd, machineOptions, memoryCa, newCsr, newGrant, renewingManager, wrong } from '../../support.ts'

storeContract('memoryStore', async () => {
  const store = memoryStore()
  return () => store
})

storeContract('without trim', async () => {
  const { read, append } = memoryStore()
  return () => ({ read, append })
})

/** A store whose rows a test can change. */
function openRows() {
  const rows = new Map<string, Uint8Array[]>()
  const store: Store = {
    read: async (name, from) => (rows.get(name) ?? []).map((record, index) => ({ index, record })).slice(from),
    append: async (name, index, record) =>
      index === (rows.get(name) ?? []).length && Boolean(rows.set(name, [...(rows.get(name) ?? []), record])),
  }
  return { rows, store: { read: vi.fn(store.read), append: vi.fn(store.append) }, real: store }
}

describe('a block on a store with faults', () => {
  beforeEach(() => {
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    return () => warning.mockRestore()
  })

  it('finds out whether an append that has thrown was stored', async () => {
    const { store, real } = openRows()
    const tokens = closedAtEnd(await openJoinTokens({ store, trustBundle: (await memoryCa()).trustBundle }))
    const { token } = await tokens.create({ role: 'worker' })
    store.append.mockRejectedValueOnce(new Error('no connection'))
    await expect(tokens.redeem(token)).rejects.toThrowCode('STORE_FAILED')
    store.append.mockImplementationOnce(
      async (...call) => await real.append(...call).then(() => Promise.reject(new Error('lost'))),
    )
    expect(await tokens.redeem(token)).toMatchObject({ role: 'worker' })
    expect(tokens.list()).toMatchObject([{ uses: 1 }])
  })

  it('does not repeat a change whose append has thrown, if its record is already trimmed', async () => {
    const [real, unlockKey, { trustBundle }] = [memoryStore(), generateUnlockKey(), await memoryCa()]
    const append = vi.fn(real.append)
    const tokens = closedAtEnd(await openJoinTokens({ store: { ...real, append }, unlockKey, trustBundle }))
    const other = closedAtEnd(await openJoinTokens({ store: real, unlockKey, trustBundle }))
    append.mockImplementationOnce(async (...call) => {
      await real.append(...call)
      await other.lock({ unlockKey })
      throw new Error('lost')
    })
    await tokens.create({ role: 'worker' })
    expect(tokens.list()).toHaveLength(1)
  })

  it('names a wrong result, a missing method, and a directory beside the store', async () => {
    const record = new Uint8Array(1)
    for (const result of [
      undefined,
      { rows: [] },
      [{ index: '0', record }],
      [{ index: 0, record: 'text' }],
      [
        { index: 1, record },
        { index: 0, record },
      ],
    ])
      await expect(openCa({ store: { ...memoryStore(), read: async () => wrong(result) } })).rejects.toThrow(
        'store.read has a wrong result',
      )
    await expect(openCa({ store: { ...memoryStore(), append: async () => wrong(1) } })).rejects.toThrow(
      'store.append has a wrong result',
    )
    await expect(openCa({ store: { ...memoryStore(), append: async () => false } })).rejects.toThrowCode('STORE_FAILED')
    for (const options of [{}, { store: {} }, { store: memoryStore }, { store: memoryStore(), directory: tempDir() }])
      await expect(openCa(wrong(options))).rejects.toThrow(TypeError)
  })

  it('refuses a record that was changed, moved, left out, or is of another block or history', async () => {
    const [{ rows, store }, unlockKey] = [openRows(), generateUnlockKey()]
    const options = { store, unlockKey, trustBundle: (await memoryCa()).trustBundle }
    const grow = async () => {
      await using tokens = await openJoinTokens(options)
      for (const _ of [1, 2]) await tokens.create({ role: 'worker' })
      return rows.get('tokens') as [Uint8Array, Uint8Array, Uint8Array]
    }
    const [first, second, third] = await grow()
    rows.set('tokens', [first])
    const fork = await grow()
    await (await openCa({ store, unlockKey })).close()
    const flipped = third.map((byte, at) => (at === 20 ? byte ^ 1 : byte))
    for (const records of [
      [first, second, flipped],
      [first, third, second],
      [first, third],
      [second],
      [first, first],
      [first, second, fork[2]],
      rows.get('ca')!,
      [first, new Uint8Array()],
    ]) {
      rows.set('tokens', records)
      await expect(openJoinTokens(options)).rejects.toThrowCode('STATE_FILE_DAMAGED')
    }
    expect(Buffer.concat(rows.get('ca')!).toString('latin1')).not.toMatch(/CERTIFICATE|privateKey/)
  })

  it.each(['shorter', 'as long'])('refuses peers and calls when the store has gone back and is %s', async (length) => {
    const { rows, store } = openRows()
    const ca = await memoryCa({ store })
    const { url, join } = await renewingManager(ca)
    const me = await join()
    const backup = rows.get('ca')!
    await ca.evict(newGrant().nodeId)
    rows.set('ca', length === 'shorter' ? backup : [...backup, backup.at(-1)!])
    await until('the refusal', async () => (await ask(url, me.clientOptions()).catch(() => '')) === 'EVICTIONS_STALE')
    await expect(ca.sign(await newCsr(), newGrant())).rejects.toThrowCode('STORE_ROLLED_BACK')
    await expect(ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
  })

  it('serves peers for a day without its store, and again when the store is back', async () => {
    let aheadMs = 0
    const [{ store, real }, clock] = [openRows(), { ...manualClock(), now: () => Date.now() + aheadMs }]
    const ca = await memoryCa({ store, clock })
    const { url, join } = await renewingManager(ca, { clock })
    const me = await join()
    const answer = async () => await ask(url, me.clientOptions()).catch(() => '')
    store.read.mockRejectedValue(new Error('no connection'))
    await expect(ca.evictions()).rejects.toThrowCode('STORE_FAILED')
    aheadMs = 23 * 3_600_000
    expect(await answer()).toBe('worker')
    aheadMs = 25 * 3_600_000
    await until('the refusal', async () => (await answer()) === 'EVICTIONS_STALE')
    store.read.mockImplementation(real.read)
    await until('the return', async () => (await answer()) === 'worker')
  })

  it('changes its unlock key whichever call of the store is the last one', async () => {
    for (let calls = 0, isDone = false; !isDone; calls += 1) {
      const [store, former, next] = [memoryStore(), generateUnlockKey(), generateUnlockKey()]
      const first = await openCa({ store, unlockKey: former })
      await first.close()
      let left = calls
      const dying =
        <Call extends unknown[], Result>(method: (...call: Call) => Promise<Result>) =>
        async (...call: Call) =>
          (left -= 1) < 0 ? await Promise.reject(new Error('killed')) : await method(...call)
      const killed = { read: dying(store.read), append: dying(store.append), trim: dying(store.trim!) }
      await openCa({ store: killed, unlockKey: [next, former] }).then(
        async (ca) => await ca.close(),
        () => undefined,
      )
      isDone = left >= 0
      expect((await memoryCa({ store, unlockKey: [next, former] })).clusterId).toBe(first.clusterId)
      await memoryCa({ store, unlockKey: next })
      expect((await store.read('ca', 0))[0]?.index).toBeGreaterThan(0)
    }
  })
})

it('a running block follows a change to its second unlock key, and its snapshots keep that key', async () => {
  const [store, former, next] = [memoryStore(), generateUnlockKey(), generateUnlockKey()]
  const running = await memoryCa({ store, unlockKey: [former, next] })
  await (await memoryCa({ store, unlockKey: [next, former] })).close()
  const firstIndex = async () => (await store.read('ca', 0))[0]!.index
  for (let snapshots = 0; snapshots < 2; snapshots += 1)
    for (const before = await firstIndex(); (await firstIndex()) === before;) await running.evict(newGrant().nodeId)
  await expect(openCa({ store, unlockKey: former })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
  expect((await memoryCa({ store, unlockKey: next })).clusterId).toBe(running.clusterId)
})

it('an eviction at one manager holds at the other within a second', async () => {
  const store = memoryStore()
  const [one, two] = [await memoryCa({ store }), await memoryCa({ store })]
  const { url, join } = await renewingManager(two)
  const me = await join()
  await one.evict(me.nodeId)
  await new Promise((resolve) => setTimeout(resolve, 1000))
  expect(await ask(url, me.clientOptions())).toBe('PEER_EVICTED')
})

it('an identity on a store keeps its evictions over a restart', async () => {
  const ca = await memoryCa()
  const { directory: _directory, ...machine } = machineOptions(ca)
  const [options, old] = [{ ...machine, store: memoryStore() }, await ca.evictions()]
  await ca.evict(newGrant().nodeId)
  {
    await using me = await openIdentity(options)
    await me.updateEvictions(await ca.evictions())
  }
  await using again = await openIdentity(options)
  await expect(again.updateEvictions(old)).rejects.toThrowCode('EVICTION_LIST_ROLLED_BACK')
})
