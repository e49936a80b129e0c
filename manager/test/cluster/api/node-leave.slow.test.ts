import { once } from 'node:events'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const MANAGER = { directory: 'manager', listen: '127.0.0.1:4242' }

async function cluster(bed: Testbed, more: { readonly removeAfterMs?: number } = {}) {
  const manager = await bed.openManager(MANAGER)
  const { token } = await manager.tokens.create({ role: 'worker', uses: Infinity, lifetimeMs: Infinity, ...more })
  const open = async (directory: string) => await bed.openNode({ directory, managers: [MANAGER.listen], token })
  const workers = (): readonly string[] => manager.nodes.list({ role: 'worker' }).map(({ id }) => id)
  return { manager, open, workers }
}

describe('node.leave', () => {
  it("stops the node's tasks and removes only that node from the cluster", async () => {
    await using bed = createTestbed()
    const { manager, open, workers } = await cluster(bed)
    const [node, other] = [await open('a'), await open('b')]
    const begun = new EventTarget()
    node.run(async (_task, { signal }) => {
      begun.dispatchEvent(new Event('begun'))
      await once(signal, 'abort')
    })
    await Promise.all([once(begun, 'begun'), manager.tasks.create({ nodeId: node.id, spec: {} })])
    await Promise.all([node.leave(), node.leave()])
    await node.leave()
    expect(await node.closed).toBe('evicted')
    expect(workers()).toEqual([other.id])
    expect(manager.nodes.evictions().nodes).toMatchObject([{ id: node.id, reason: 'left the cluster' }])
    expect(manager.tasks.list()[0]).toMatchObject({
      state: 'failed',
      message: expect.stringContaining('worker was stopped') as string,
    })
    expect((await open('a')).id).not.toBe(node.id)
  })

  it("rejects if no manager is reachable, and keeps the node's identity for a retry", async () => {
    await using bed = createTestbed()
    const { open, workers } = await cluster(bed)
    const node = await open('a')
    const connect = bed.disconnect(node)
    await expect(node.leave()).rejects.toThrowCode('MANAGER_UNREACHABLE')
    await expect(node.leave()).rejects.toThrowCode('MANAGER_UNREACHABLE')
    expect(await node.closed).toBe('closed')
    connect()
    const again = await open('a')
    expect(again.id).toBe(node.id)
    await again.leave()
    expect(workers()).toEqual([])
  })

  it('rejects on a closed node, but resolves on a node that was already evicted', async () => {
    await using bed = createTestbed()
    const { manager, open, workers } = await cluster(bed)
    const node = await open('a')
    await node.close()
    await expect(node.leave()).rejects.toThrowCode('NODE_CLOSED')
    expect(workers()).toEqual([node.id])
    await manager.nodes.evict(node.id)
    const again = await open('a')
    await again.leave()
    expect(await again.closed).toBe('evicted')
  })

  it('rejects if the node has the manager role', async () => {
    await using bed = createTestbed()
    const { manager, open } = await cluster(bed)
    const node = await open('a')
    await manager.nodes.promote(node.id)
    await expect.poll(() => manager.nodes.list({ id: node.id })[0]?.certificate, { timeout: 20_000 }).toBe('issued')
    await expect(node.leave()).rejects.toThrow()
    expect(manager.nodes.list({ role: 'manager' })).toHaveLength(2)
  })
})

describe('a permanent node with a certificate lifetime of one day', () => {
  it('a node keeps its stored identity if its certificate has expired and the manager answers NODE_UNKNOWN', async () => {
    await using bed = createTestbed()
    const { manager, open } = await cluster(bed)
    await manager.settings.update({ nodeCertificateLifetimeMs: DAY_MS })
    const first = await open('a')
    await first.close()
    await manager.nodes.evict(first.id)
    await bed.advance(100 * DAY_MS)
    const events: unknown[] = []
    const options = { directory: 'a', managers: [MANAGER.listen] }
    const node = await bed.openNode({ ...options, onEvent: (event) => events.push(event) })
    await bed.advance(5 * MINUTE_MS)
    expect(events).toContainEqual(expect.objectContaining({ event: 'renewal-failed', code: 'NODE_UNKNOWN' }))
    await expect(node.closed).rejects.toMatchObject({ code: 'IDENTITY_LOST' })
    expect((await bed.openNode(options)).id).toBe(first.id)
  })
})

describe('temporary nodes that are closed at the same time', () => {
  it('a temporary node can join again after the manager has removed the node and its eviction record', async () => {
    await using bed = createTestbed()
    const { manager, open, workers } = await cluster(bed, { removeAfterMs: MINUTE_MS })
    const nodes = await Promise.all(['a', 'b', 'c'].map(open))
    await Promise.all(
      nodes.map(async (node) => {
        await node.close()
      }),
    )
    await bed.advance(MINUTE_MS + 15_000)
    expect(workers()).toEqual([])
    expect(manager.nodes.evictions().nodes).toHaveLength(3)
    await bed.advance(3 * DAY_MS)
    expect(manager.nodes.evictions()).toEqual({ nodes: [], certificates: [] })

    expect(await (await open('a')).closed).toBe('evicted')
    expect([(await open('a')).id]).toEqual(workers())
  })
})
