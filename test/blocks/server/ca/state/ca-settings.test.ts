// The CA stores `lifetimeMs`, `graceMs` and `temporary`, and its evictions outlast the longest recorded lifetime.
import { writeFileSync } from 'node:fs'
import { createCsr, parseCertificateChain } from 'leastwise/identity'
import {
  type Ca,
  type CaOptions,
  createManualClock,
  createNodeKey,
  memoryStore,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { readEntries, readSignedList } from '../../../../../packages/identity/src/eviction/lists/list-codec.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import sample from '../../../../vectors/identity/ca-settings.json' with { type: 'json' }
import { HOUR_MS, noPeer, refusalOf } from '../../../machine/return-support.ts'
import { closedAtEnd, memoryCa, newGrant } from '../../../machine/support.ts'

const certify = async (ca: Ca, grant: object = {}): Promise<string> =>
  await ca.sign((await createCsr(createNodeKey())).pem, { ...newGrant(), ...grant })

/** Returns the hours of a new worker's certificate, without a zone and in the zone `ci`. */
async function hoursAt(ca: Ca, now = Date.now()): Promise<number[]> {
  const chains = [await certify(ca), await certify(ca, { zone: 'ci' })]
  return chains.map((chain) => Math.round((parseCertificateChain(chain)[0]!.notAfter - now) / HOUR_MS))
}

const SETTINGS = { lifetimeMs: 24 * HOUR_MS, temporary: { zones: ['ci'], lifetimeMs: 2 * HOUR_MS } }

describe('the settings of a CA', () => {
  it('apply to each later process that omits them, until another value is given', async () => {
    const store = memoryStore()
    const hoursWith = async (options: Pick<CaOptions, 'lifetimeMs' | 'temporary'>) =>
      await hoursAt(await memoryCa({ store, ...options }))
    expect(await hoursWith(SETTINGS)).toEqual([24, 2])
    expect(await hoursWith({})).toEqual([24, 2])
    // This process only opens the CA.
    await memoryCa({ store, lifetimeMs: 48 * HOUR_MS })
    expect(await hoursWith({})).toEqual([48, 2])
    expect(await hoursWith({ temporary: { zones: [] } })).toEqual([48, 48])
    expect(await hoursWith({})).toEqual([48, 48])
  })

  it('cost no write if they are unchanged, and two processes with different ones do not take turns', async () => {
    const store = memoryStore()
    const clock = createManualClock()
    const countRecords = async (): Promise<number> => (await store.read('ca', 0)).length
    const first = await memoryCa({ store, clock, ...SETTINGS })
    const countAtStart = await countRecords()
    await memoryCa({ store, clock, ...SETTINGS })
    expect(await countRecords()).toBe(countAtStart)
    const second = await memoryCa({ store, clock, lifetimeMs: HOUR_MS })
    for (const ca of [first, second, first]) await ca.nodes()
    expect(await countRecords()).toBe(countAtStart + 1)
  })

  it('stay as they are after a refused start, and follow a failed write', async () => {
    const store = memoryStore()
    await memoryCa({ store, ...SETTINGS })
    await expect(openCa({ store, lifetimeMs: HOUR_MS, clusterId: 'a'.repeat(25) })).rejects.toThrowCode(
      'CLUSTER_EXISTS',
    )
    const database = { isReadOnly: true }
    const append: typeof store.append = async (...record) => {
      if (database.isReadOnly) throw new Error('read-only')
      return await store.append(...record)
    }
    const ca = await memoryCa({ store: { ...store, append }, lifetimeMs: 3 * HOUR_MS })
    expect(await hoursAt(await memoryCa({ store }))).toEqual([24, 2])
    database.isReadOnly = false
    await ca.nodes()
    expect(await hoursAt(await memoryCa({ store }))).toEqual([3, 2])
  })

  it('outlast a snapshot', async () => {
    const [store, unlockKey] = [memoryStore(), generateUnlockKey()]
    await memoryCa({ store, ...SETTINGS })
    await (await memoryCa({ store })).lock({ unlockKey })
    expect(await hoursAt(await memoryCa({ store, unlockKey }))).toEqual([24, 2])
  })

  it('are read from a sample of release 0.17, in a snapshot and in a later record', async () => {
    const directory = tempDir()
    writeFileSync(`${directory}/ca.state`, sample.state, { mode: 0o600 })
    const clock = createManualClock({ now: sample.now })
    const ca = closedAtEnd(await openCa({ directory, unlockKey: sample.unlockKey, clock }))
    expect(await hoursAt(ca, sample.now)).toEqual([24, 2])

    const join = async (csr: string): Promise<string> => await ca.sign(csr, { ...newGrant(), zone: 'ci' })
    const machine = { store: memoryStore(), clock, renew: async (csr: string) => await ca.renew(csr, noPeer) }
    await (await openIdentity({ ...machine, trustBundle: ca.trustBundle, join })).close()
    // The sample has a `graceMs` of one hour.
    await clock.advance(4 * HOUR_MS)
    expect(await refusalOf(openIdentity(machine))).toBe('IDENTITY_EXPIRED')
  })
})

describe('ca.evict', () => {
  it('outlasts the longest recorded lifetime, although the lifetime was shortened', async () => {
    const store = memoryStore()
    await certify(await memoryCa({ store, lifetimeMs: 1000 * HOUR_MS }))
    const ca = await memoryCa({ store, lifetimeMs: HOUR_MS })
    await ca.evict(newGrant().nodeId)
    const { content } = readSignedList(Buffer.from(await ca.evictions(), 'base64'))
    const hours = readEntries(content as Uint8Array).map(({ at, until }) => Math.round((until - at) / HOUR_MS))
    expect(hours).toEqual([1000 + 7 * 24])
  })

  it("refuses the id of a node's token, unless it is also a node's, or is evicted", async () => {
    const ca = closedAtEnd(await openCa({ store: memoryStore() }))
    const [tokenId, sharedId, evictedId] = [newGrant().nodeId, newGrant().nodeId, newGrant().nodeId]
    await ca.evict(evictedId)
    for (const grant of [{ tokenId }, { tokenId: sharedId, nodeId: sharedId }, { tokenId: evictedId }])
      await certify(ca, grant)
    await expect(ca.evict(tokenId)).rejects.toThrowCode('NODE_UNKNOWN')
    expect([await ca.evict(sharedId), await ca.evict(evictedId)]).toEqual([{ revoked: 1 }, { revoked: 0 }])
    expect(await ca.evictedNodes()).toHaveLength(2)
  })
})
