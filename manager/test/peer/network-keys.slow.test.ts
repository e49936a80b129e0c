import { inspect } from 'node:util'
import type { NetworkKeys, Node } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../../test/support/until.ts'
import {
  isKeyRotationDue,
  networkKeysStatePart,
  toWireKeys,
} from '../../packages/manager/src/state/parts/network-ring.ts'

const HOUR_MS = 3_600_000

async function cluster() {
  const bed = createTestbed()
  const options = { directory: 'manager', listen: '127.0.0.1:0', networkKeys: true }
  const manager = await bed.openManager(options)
  const join = async (directory: string) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await bed.openNode({ directory, managers: [manager.address], token })
  }
  return { bed, manager, options, join }
}

/** Collects the key rings that a node receives, oldest first. */
function ringsOf(node: Node) {
  const rings: NetworkKeys[] = []
  const reading = (async () => {
    for await (const ring of node.networkKeys()) rings.push(ring)
  })()
  return { rings, reading }
}
const numbersOf = (ring: NetworkKeys | undefined) => [ring?.current.number, [...(ring?.keys.keys() ?? [])]]

describe('network keys', () => {
  it('all nodes get the same network keys, and hold both old and new keys during a rotation', async () => {
    const { bed, manager, options, join } = await cluster()
    await using _ = bed
    const [one, other] = [ringsOf(await join('one')), ringsOf(await join('other'))]
    await until('the ring', () => one.rings.length === 1 && other.rings.length === 1)
    expect(one.rings).toEqual(other.rings)
    expect(numbersOf(one.rings[0])).toEqual([4, [2, 4, 6]])
    expect(new Set([...one.rings[0]!.keys.values()].map((key) => key.toString('hex'))).size).toBe(3)
    expect(one.rings[0]!.current.key).toHaveLength(32)
    await bed.advance(12 * HOUR_MS)
    await until('the next one', () => one.rings.length === 2 && other.rings.length === 2)
    expect(one.rings[1]).toEqual(other.rings[1])
    expect(numbersOf(one.rings[1])).toEqual([6, [4, 6, 8]])
    expect(one.rings[1]!.keys.get(6)).toEqual(one.rings[0]!.keys.get(6))

    // The keys stay enabled after a restart without the option.
    await manager.close()
    await bed.openManager({ directory: options.directory, listen: manager.address })
    await bed.advance(12 * HOUR_MS)
    await until('the one after a restart', () => one.rings.length === 3)
    expect(numbersOf(one.rings[2])).toEqual([8, [6, 8, 10]])
  })

  it('a restore replaces all network keys, before any node gets the keys of the backup', async () => {
    const { bed, manager, options, join } = await cluster()
    await using _ = bed
    const { rings } = ringsOf(await join('stays'))
    await until('the ring', () => rings.length === 1)
    await manager.close()
    await (await bed.backUp('manager'))()
    await bed.openManager({ ...options, listen: manager.address })
    await until('the new ring', async () => {
      await bed.advance(1000)
      return rings.length > 1
    })
    const keys = rings.slice(0, 2).flatMap((ring) => [...ring.keys.values()].map((key) => key.toString('hex')))
    expect(new Set(keys).size).toBe(6)
  })

  it('a restore keeps the newest key of release 0.5 as the former key, until the next rotation', () => {
    const { decide, evolve } = networkKeysStatePart
    const [value, fresh] = [new Uint8Array(32), [1, 2, 3].map((byte) => new Uint8Array(32).fill(byte))]
    const keys = [1, 2, 3].map((number) => ({ number, evictions: 0, value }))
    const stored = evolve(null, { type: 'network-keys-changed', keys, at: 0 })
    const restored = decide(stored, { type: 'replace-all', fresh, evictions: 0, minNumber: 9, now: 0 }).reduce(
      evolve,
      stored,
    )
    const rotated = decide(restored, { type: 'change', fresh, evictions: 1, now: 60_000 }).reduce(evolve, restored)
    expect([restored, rotated].map((ring) => ring?.keys.map(({ number }) => number))).toEqual([
      [3, 9, 10],
      [9, 10, 11],
    ])
  })

  it('networkKeys warns if the manager does not have the option', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const { rings } = ringsOf(node)
    await until('the warning', () => warn.mock.calls.length > 0)
    expect(warn.mock.calls[0]?.[0]).toContain('networkKeys: true')
    warn.mockRestore()
    await manager.close()
    await bed.openManager({ directory: 'manager', listen: manager.address, networkKeys: true })
    await until('the ring', async () => {
      await bed.advance(1000)
      return rings.length > 0
    })
  })

  it('network keys are replaced within minutes after an eviction', async () => {
    const { bed, manager, join } = await cluster()
    await using _ = bed
    const { rings } = ringsOf(await join('stays'))
    const gone = await join('gone')
    await until('the ring', () => rings.length === 1)
    await manager.nodes.evict(gone.id)
    for (let minute = 1; minute <= 3; minute += 1) {
      await bed.advance(60_000)
      await until('the next one', () => rings.length === minute + 1)
    }
    expect(numbersOf(rings.at(-1))).toEqual([10, [8, 10, 12]])
    await bed.advance(HOUR_MS)
    expect(rings).toHaveLength(4)
  })

  it('node.networkKeys yields nothing unless network keys are enabled, and ends when the node closes', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    const { rings, reading } = ringsOf(node)
    await bed.advance(HOUR_MS)
    await node.close()
    await reading
    expect(rings).toEqual([])
    expect(() => node.networkKeys({ signal: 5 as never })).toThrow(TypeError)
  })
})

describe('the set of network keys', () => {
  const fresh = [1, 2, 3].map((byte) => new Uint8Array(32).fill(byte))
  const first = networkKeysStatePart
    .decide(null, { type: 'change', fresh, evictions: 0, now: 0 })
    .reduce(networkKeysStatePart.evolve, null)!

  it('key values are hidden from util.inspect, and each key has a distinct Lamport time', () => {
    expect(inspect(first, { depth: null })).toContain('value: [secret]')
    expect(toWireKeys(first).map(({ lamportTime }) => lamportTime)).toEqual([1n, 2n, 3n, 4n, 5n, 6n])
    expect(toWireKeys(first).every(({ key }) => key.length === 16)).toBe(true)
  })

  it('a key rotation is due after 12 hours, or if the clock was set back by years', () => {
    expect(isKeyRotationDue(first, { evictions: 0, now: 11 * HOUR_MS })).toBe(false)
    expect(isKeyRotationDue(first, { evictions: 0, now: 12 * HOUR_MS })).toBe(true)
    expect(isKeyRotationDue(first, { evictions: 0, now: -9e11 })).toBe(true)
  })
})
