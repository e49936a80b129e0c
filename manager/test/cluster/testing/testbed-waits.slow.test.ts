import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { Secret } from 'leastwise/secrets'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

/** Returns a function that gives `waits`, or how the promise has settled. */
function watch(promise: Promise<unknown>): () => unknown {
  let end: unknown = 'waits'
  const note = (value: unknown): void => {
    end = value
  }
  promise.then(note, note)
  return () => end
}

async function cluster(bed: Testbed, more: Partial<Parameters<Testbed['openManager']>[0]> = {}) {
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0', ...more })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
  return { manager, node }
}

const never = new Promise<never>(() => undefined)

describe('testbed.advance', () => {
  it('triggers the readyWithinMs timeout of tasks.create at the right time', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    const created = watch(manager.tasks.create({ spec: {} }, { readyWithinMs: HOUR_MS }))
    await bed.advance(HOUR_MS - 2 * MINUTE_MS)
    expect(created()).toBe('waits')
    await bed.advance(2 * MINUTE_MS)
    // The wait ends in the last step of the clock, and one more attempt follows it.
    await expect.poll(created, { timeout: 20_000 }).toMatchObject({ code: 'NO_NODE_READY' })
  })

  it('advancing the clock lets all nodes renew during a root rotation, and then ends the period in which old join tokens stay valid', async () => {
    await using bed = createTestbed()
    const { manager } = await cluster(bed)
    await manager.root.rotate()
    await bed.advance(10 * MINUTE_MS)
    expect(manager.root.status().phase).toBe('finishing')
    await bed.advance(24 * HOUR_MS)
    expect([manager.root.status().phase, manager.nodes.list().length]).toEqual(['idle', 2])
  })

  it('ends the grace period of a removed task', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed)
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const begun = new EventTarget()
    let value: Uint8Array = new Uint8Array()
    node.run(async (task) => {
      value = task.secret('db')
      begun.dispatchEvent(new Event('begun'))
      return await never
    })
    const task = { nodeId: node.id, spec: {}, secrets: { db: 'db' }, stopGraceMs: 5 * MINUTE_MS }
    const [{ id }] = await Promise.all([manager.tasks.create(task), once(begun, 'begun')])
    await manager.tasks.remove(id)
    await bed.advance(3 * MINUTE_MS)
    expect(Buffer.from(value).toString()).toBe('heron')
    await bed.advance(3 * MINUTE_MS)
    expect([...value]).toEqual([0, 0, 0, 0, 0])
  })

  it('gives a rotation real time for a task that is slow to use the new value', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed)
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const begun = new EventTarget()
    node.run(async (task) => {
      for await (const _value of task.secrets.watch('db'))
        await pause(100).then(() => begun.dispatchEvent(new Event('begun')))
    })
    await Promise.all([
      manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { db: 'db' } }),
      once(begun, 'begun'),
    ])
    const nightly = bed
      .sleep(HOUR_MS)
      .then(async () => await manager.secrets.rotate('db', { change: () => Promise.resolve() }))
    await bed.advance(2 * HOUR_MS)
    expect((await nightly).valueVersion).toBe(2)
  })

  it('lets a continued rotation end although a task keeps the former value in a variable, and names that task', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed)
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const task = { nodeId: node.id, command: ['sleep', '600'], secrets: { db: 'db' }, env: { DB: '{{ db }}' } }
    const { id } = await manager.tasks.create(task)
    await expect.poll(() => manager.tasks.inspect(id).state, { timeout: 10_000 }).toBe('running')
    const rotate = async (options: Parameters<typeof manager.secrets.rotate>[1]): Promise<unknown> => {
      const result = watch(manager.secrets.rotate('db', options))
      while (result() === 'waits') await bed.advance(2 * MINUTE_MS)
      return result()
    }
    expect(await rotate({ change: () => Promise.resolve() })).toMatchObject({
      code: 'ROTATION_STOPPED',
      message: expect.stringContaining('former value in a variable') as unknown,
    })
    expect(await rotate({ unfinished: 'continue' })).toMatchObject({ rotation: { value: 'new', unconfirmed: [id] } })
  })

  it('triggers the timeout of a secret rotation', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed)
    await manager.secrets.create({ name: 'db', value: 'heron' })
    bed.disconnect(node)
    await manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { db: 'db' } })
    const rotated = watch(manager.secrets.rotate('db', { change: () => Promise.resolve() }))
    await bed.advance(1000)
    expect(rotated()).toBe('waits')
    await bed.advance(5 * MINUTE_MS)
    expect(rotated()).toMatchObject({ code: 'ROTATION_STOPPED' })
  })

  it('triggers the next poll of a secret source, and the timeout of a read', async () => {
    await using bed = createTestbed()
    let value: string | null = 'heron'
    const read = async (): Promise<Secret> => (value === null ? await never : new Secret(Buffer.from(value)))
    const { manager } = await cluster(bed, { sources: { vault: { read } } })
    await manager.secrets.create({ name: 'db', from: 'vault:db' })
    value = 'egret'
    await bed.advance(MINUTE_MS)
    expect(manager.secrets.versions('db')).toHaveLength(2)
    value = null
    const created = watch(manager.secrets.create({ name: 'mail', from: 'vault:mail' }))
    await bed.advance(MINUTE_MS)
    expect(created()).toMatchObject({ code: 'SOURCE_FAILED' })
  })

  it('triggers the handler-missing event of a node without a task handler', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed)
    const isMissed = async (): Promise<boolean> => {
      for await (const { event } of node.events()) if (event === 'handler-missing') return true
      return false
    }
    const missed = watch(isMissed())
    await manager.tasks.create({ nodeId: node.id, spec: {} })
    await bed.advance(5000)
    expect(missed()).toBe(true)
  })

  it('the manager and the node keep working when the clock passes the lifetime of an intermediate CA', async () => {
    await using bed = createTestbed()
    const { manager, node } = await cluster(bed, { issueFrom: 'intermediate' })
    node.run(() => ({ message: 'done' }))
    await bed.advance(10 * 24 * HOUR_MS)
    for (const { notAfter } of manager.nodes.list()) expect(notAfter).toBeGreaterThan(bed.now())
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    expect(await manager.tasks.ended(id, { lostAfterMs: 10_000 })).toMatchObject({ message: 'done' })
  })
})
