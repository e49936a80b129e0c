import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, openManager, restoreManager } from 'leastwise'
import type { Store } from 'leastwise/identity/node'
import { memoryAnchor } from 'leastwise/raftlog/parts'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { testStore } from '../../../../test/support/test-store.ts'
import { until } from '../../../../test/support/until.ts'
import { decodeRecord } from '../../../packages/manager/src/stores/host/record-format.ts'
import { replicasContract } from '../../ports/replicas.ts'
import { replicasIn, secretNames } from '../../support/replicas.ts'

replicasContract('in a store', async () => {
  const { store, rows, written, save } = testStore()
  return {
    options: (more) => ({ store, ...more }),
    dump: async () => Buffer.concat(written).toString('latin1'),
    save: async () => {
      const restore = save()
      return async () => restore()
    },
    empty: async () => rows.clear(),
    placeOfAcceptance: 'in openManager',
  }
})

function setUp() {
  const table = testStore()
  return { ...table, ...replicasIn({ options: () => ({ store: table.store }) }) }
}

describe('a manager on a store', () => {
  it('refuses wrong options, and writes nothing', async () => {
    const { open, store, written, directory, unlockKey } = setUp()
    const { trim: _, ...withoutTrim } = store
    await expect(open({ store: withoutTrim })).rejects.toThrow(/store\.trim.* a function/)
    await expect(open({ log: { anchor: memoryAnchor() } })).rejects.toThrow('give store or log')
    await expect(open({ anchor: {} as never })).rejects.toThrow('anchor.advance')
    await expect(open({ clusterId: 'a'.repeat(25) })).rejects.toThrowCode('LOG_MISSING')
    const inDirectory = { directory, listen: '127.0.0.1:0' }
    await expect(openManager({ ...inDirectory, anchor: memoryAnchor() })).rejects.toThrow('need store')
    await expect(restoreManager({ store, unlockKey })).rejects.toThrow('give either a file')
    await using testbed = createTestbed()
    await expect(testbed.openManager({ ...inDirectory, store, unlockKey })).rejects.toThrow('has no database')
    expect(written).toEqual([])
  })

  it('opens only the cluster of clusterId, and founds none in a store that was emptied under it', async () => {
    const { open, rows } = setUp()
    const manager = await open()
    await expect(open({ clusterId: 'a'.repeat(25) })).rejects.toThrowCode('CLUSTER_EXISTS')
    await (await open({ clusterId: manager.clusterId })).close()
    rows.clear()
    await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
    const cause = await manager.closed.then(String, (error: unknown) => (error as Error).message)
    await expect(manager.sync()).rejects.toThrowCode('MANAGER_NOT_RUNNING')
    await expect(manager.secrets.create({ name: 'a', value: 'b' })).rejects.toThrow(`stopped by itself: ${cause}`)
    await expect(open()).rejects.toThrowCode('LOG_ROLLED_BACK')
  })

  it('answers a removal when the record of the value has left the store, or with ERASING_DELAYED', async () => {
    const { open, store, bytes, written } = setUp()
    let isBroken = true
    const trim: Store['trim'] = async (...given) =>
      await (isBroken ? Promise.reject(new Error('no right')) : store.trim(...given))
    const [manager, other] = [await open({ store: { ...store, trim } }), await open({ store: { ...store, trim } })]
    for (const name of ['a', 'b', 'kept'])
      await manager.secrets.create({ name, value: 'x'.repeat(name === 'kept' ? 9 : 20_000) })
    const ciphertexts = written
      .filter(({ length }) => length > 20_000)
      .map((record) => Buffer.from(record.subarray(9000, 9032)))
    const removal = manager.secrets.remove('a')
    await expect(removal).rejects.toThrowCode('ERASING_DELAYED')
    await expect(removal).rejects.toThrow('(store.trim has failed (no right)); the manager tries again')
    expect(ciphertexts.map((each) => bytes().includes(each))).toEqual([true, true])
    isBroken = false
    await other.secrets.remove('b')
    expect([ciphertexts.map((each) => bytes().includes(each)), bytes().length < 20_000]).toEqual([[false, false], true])
    expect(secretNames(await open())).toEqual(['kept'])
  })

  it('fails a call that waits for a read with MANAGER_NOT_RUNNING when the manager stops', async () => {
    const { open, store } = setUp()
    let isHeld = false
    const read: Store['read'] = async (...given) =>
      isHeld ? await new Promise(() => undefined) : await store.read(...given)
    const manager = await open({ store: { ...store, read } })
    isHeld = true
    const refused = expect(manager.secrets.create({ name: 'db', value: 'heron' })).rejects
    await Promise.all([refused.toThrowCode('MANAGER_NOT_RUNNING'), manager.close()])
  })

  it('keeps no record from before a new unlock key, and no row of the former key', async () => {
    const { open, unlockKey, rows, bytes } = setUp()
    const next = createUnlockKey()
    await (await open()).close()
    const rowOfKey = /claim\/keys\/[^"]+","created"/.exec(bytes().toString('latin1'))![0]
    const manager = await open({ unlockKey: [next, unlockKey] })
    const lastIndex = rows.get('manager')!.at(-1)!.index
    await manager.autolock.on({ unlockKey: next })
    expect([bytes().includes(rowOfKey), rows.get('manager')![0]!.index > lastIndex - 10]).toEqual([false, true])
  })

  it('shows an outage of the store with its cause, keeps its node, and writes again afterwards', async () => {
    const { open, store, joinWorker } = setUp()
    let isDown = false
    const read: Store['read'] = async (...given) =>
      await (isDown ? Promise.reject(new Error('no route')) : store.read(...given))
    const manager = await open({ store: { ...store, read } })
    const node = await joinWorker(manager)
    isDown = true
    expect(JSON.stringify(await manager.status())).toMatch(/log-unreachable.*store\.read has failed \(no route\)/)
    isDown = false
    await manager.secrets.create({ name: 'db', value: 'heron' })
    expect(manager.nodes.inspect(node.id).state).toBe('ready')
  })

  it('lets a process far from the store write while a near one never rests', async () => {
    const { open, store } = setUp()
    const late =
      <Given extends unknown[], Result>(method: (...given: Given) => Promise<Result>) =>
      async (...given: Given) => {
        await pause(80)
        return await method(...given)
      }
    const near = await open()
    const far = await open({ store: { read: late(store.read), append: late(store.append), trim: store.trim } })
    let count = 0
    const busy = (async () => {
      while (!secretNames(near).includes('far'))
        await near.secrets.create({ name: `near-${(count += 1)}`, value: 'x' }).then(async () => await pause(40))
    })()
    await until('a busy process', () => count > 3)
    await far.secrets.create({ name: 'far', value: 'x' })
    await busy
    expect(secretNames(near)).toHaveLength(count + 1)
  }, 90_000)

  it.each([
    ['0.6', 'store-v1.json', ['db', 'large'], 0],
    ['0.16', 'store-v1-writers.json', ['db'], 11],
  ])('opens the records that release %s has stored', async (_, file, secrets, trimmedWriters) => {
    const { open, rows } = setUp()
    const sample = readFileSync(join(import.meta.dirname, '../../vectors/cluster', file), 'utf8')
    const records = JSON.parse(sample) as [number, string][]
    rows.set(
      'manager',
      records.map(([index, text]) => ({ index, record: Buffer.from(text, 'base64') })),
    )
    const steps = rows.get('manager')!.flatMap((stored) => decodeRecord(stored).steps)
    const base = steps.findLast((step) => step.kind === 'base')!
    expect(Object.keys(base.writers ?? {})).toHaveLength(trimmedWriters)
    expect(secretNames(await open({ unlockKey: `SWMKEY-1-${'A'.repeat(43)}` }))).toEqual(secrets)
  })
})
