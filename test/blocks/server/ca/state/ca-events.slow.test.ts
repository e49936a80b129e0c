import { AsyncLocalStorage } from 'node:async_hooks'
import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import { type BlockEvent, type Ca, createManualClock, generateUnlockKey, memoryStore } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { memoryCa, newCsr, newGrant, testCa, wrong } from '../../../machine/support.ts'

const [MINUTE_MS, HOUR_MS, DAY_MS] = [60_000, 3_600_000, 86_400_000]

async function openWatched(options: Parameters<typeof memoryCa>[0] = {}) {
  const [store, clock, caller] = [memoryStore(), createManualClock(), new AsyncLocalStorage<string>()]
  const events: (BlockEvent & { readonly by: string | undefined })[] = []
  const onEvent = (event: BlockEvent): number => events.push({ ...event, by: caller.getStore() })
  return { store, clock, caller, events, ca: await memoryCa(wrong({ store, clock, onEvent, ...options })) }
}

async function certify(ca: Ca, more: object = {}) {
  const grant = { ...newGrant(), ...more }
  const { validTo } = new X509Certificate(await ca.sign(await newCsr(), grant))
  return { nodeId: grant.nodeId, notAfter: Date.parse(validTo) }
}

describe('onEvent of openCa', () => {
  it('names each certificate, also at a retry', async () => {
    const { ca, clock, events } = await openWatched()
    const [csr, grant] = [await newCsr(), { ...newGrant(), zone: 'pay', tokenId: 'first' }]
    const { serialNumber, validTo } = new X509Certificate(await ca.sign(csr, grant))
    await ca.sign(csr, grant)
    const facts = { ...grant, serial: serialNumber.toLowerCase(), notAfter: Date.parse(validTo) }
    expect(events).toEqual([0, 1].map(() => ({ at: clock.now(), event: 'certificate-issued', ...facts })))
  })

  it('reports each change once in the async context of its caller, and no call that changes nothing', async () => {
    const { ca, caller, events } = await openWatched()
    const { nodeId } = await certify(ca)
    await caller.run('alice', async () => {
      for (const role of ['worker', 'manager', 'manager', 'worker'] as const) await ca.setRole(nodeId, role)
      await Promise.all([ca.rotateRoot(), ca.rotateRoot()])
      await Promise.all([ca.evict(nodeId), ca.evict(nodeId)])
      await ca.lock({ unlockKey: generateUnlockKey() })
    })
    const targets = [{ kind: 'node', id: nodeId }]
    expect(events.slice(1)).toMatchObject([
      { operation: 'node/promote', targets, by: 'alice' },
      { operation: 'node/demote', targets, by: 'alice' },
      { event: 'root-rotation', phase: 'reissuing', by: undefined },
      { operation: 'root/rotate', by: 'alice' },
      { event: 'node-removed', nodeId, by: undefined },
      { event: 'root-rotation', phase: 'idle', by: undefined },
      { operation: 'node/rm', targets, by: 'alice' },
      { operation: 'autolock/rotate', by: 'alice' },
    ])
  })

  it('reports the eviction and the whole rotation of another process, and not again after a snapshot', async () => {
    const unlockKey = generateUnlockKey()
    const { ca, store, clock, events } = await openWatched({ unlockKey })
    const [script, { nodeId }] = [await memoryCa({ store, clock, unlockKey }), newGrant()]
    await script.evict(nodeId)
    await script.rotateRoot()
    await ca.nodes()
    await script.lock({ unlockKey })
    await ca.nodes()
    expect(events).toMatchObject([{ event: 'node-removed', nodeId }, { phase: 'reissuing' }, { phase: 'idle' }])
  })

  it('does not wait for a listener that never resolves', async () => {
    const ca = await memoryCa({ onEvent: async () => await new Promise(() => undefined) })
    expect(await ca.evict((await certify(ca)).nodeId)).toEqual({ revoked: 1 })
  })
})

describe('the token of a node', () => {
  it('stays with the time of the join through renewals, a promotion and a snapshot', async () => {
    const { ca, store, clock } = await openWatched({ lifetimeMs: DAY_MS })
    const [origin, unlockKey] = [{ tokenId: 'leaked', admittedAt: clock.now() }, generateUnlockKey()]
    const nodes = [await certify(ca, { tokenId: 'leaked' }), await certify(ca, { tokenId: 'leaked' })] as const
    await ca.setRole(nodes[0].nodeId, 'manager')
    for (let count = 0; count < 20; count += 1) {
      await clock.advance(11 * HOUR_MS)
      for (const { nodeId } of nodes) await certify(ca, { nodeId, tokenId: 'another' })
    }
    await ca.lock({ unlockKey })
    expect(await (await memoryCa({ store, clock, unlockKey })).nodes()).toMatchObject([origin, origin])
  })

  it.each([[undefined], [7], ['long'.repeat(33)]])('is absent if the grant has the tokenId %s', async (tokenId) => {
    const ca = await memoryCa()
    const node = await ca.node((await certify(ca, { tokenId })).nodeId)
    expect(Object.keys(node!)).toEqual(['nodeId', 'role', 'expiresAt', 'awaitsRole', 'delaysRotation'])
  })

  it('is read from a sample of release 0.9, in a snapshot and in a later record', async () => {
    const text = readFileSync(new URL('../../../../vectors/identity/node-origins.json', import.meta.url), 'utf8')
    const sample = JSON.parse(text) as { now: number; unlockKey: string; state: string; nodes: object[] }
    const directory = tempDir()
    writeFileSync(`${directory}/ca.state`, sample.state, { mode: 0o600 })
    const ca = await testCa({ directory, unlockKey: sample.unlockKey, clock: createManualClock({ now: sample.now }) })
    expect(await ca.nodes()).toMatchObject(sample.nodes)
  })
})

describe('temporary nodes of openCa', () => {
  it('only the workers of these zones get short certificates, also at a renewal without the zone', async () => {
    const { ca, clock } = await openWatched({ lifetimeMs: DAY_MS, temporary: { zones: ['ci'] } })
    const { nodeId } = await certify(ca, { zone: 'ci' })
    for (const [grant, lifetimeMs] of [
      [{ nodeId }, HOUR_MS],
      [{ zone: 'ci', lifetimeMs: 2 * DAY_MS }, HOUR_MS],
      [{ zone: 'ci', lifetimeMs: MINUTE_MS }, MINUTE_MS],
      [{ zone: 'ci', role: 'manager' }, DAY_MS],
      [{ zone: 'web' }, DAY_MS],
      [{}, DAY_MS],
    ] as const)
      expect(Math.abs((await certify(ca, grant)).notAfter - clock.now() - lifetimeMs)).toBeLessThan(1000)
  })

  it('a dead one delays a rotation until its expiry, and is forgotten a week later without an eviction', async () => {
    const { ca, clock, events } = await openWatched({ temporary: { zones: ['ci'], lifetimeMs: 10 * MINUTE_MS } })
    const nodes = [await certify(ca, { zone: 'ci' }), await certify(ca, { lifetimeMs: MINUTE_MS }), newGrant()]
    const { isExpired } = Reflect.get(ca, LIST_WATCH) as ListWatch
    const observeAfter = async (ms: number) => {
      await clock.advance(ms)
      return [(await ca.nodes()).length, ca.nextRoot === null, nodes.map(({ nodeId }) => isExpired?.(nodeId))]
    }
    await ca.rotateRoot()
    expect(await observeAfter(9 * MINUTE_MS)).toEqual([2, false, [false, false, false]])
    expect(await observeAfter(2 * MINUTE_MS)).toEqual([2, true, [true, false, false]])
    for (let count = 0; count < 16; count += 1) await observeAfter(11 * HOUR_MS)
    expect([await ca.nodes(), events.filter(({ event }) => event === 'node-removed')]).toEqual([[], []])
  })

  it.each([
    [{ zones: 'ci' }, /zones/],
    [{ zones: ['CI'] }, /zone/],
    [{ zone: ['ci'] }, /zone/],
    [{ zones: ['ci'], lifetimeMs: 600 }, /milliseconds/],
  ])('the option %j is refused before anything is stored', async (temporary, message) => {
    const store = memoryStore()
    await expect(memoryCa({ store, temporary: wrong(temporary) })).rejects.toThrow(message)
    expect(await store.read('ca', 0)).toEqual([])
  })
})
