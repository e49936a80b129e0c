import { once } from 'node:events'
import type { Manager, NewToken } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const AWAY_MS = 10 * MINUTE_MS
const MANAGER = { directory: 'manager', listen: '127.0.0.1:4242' }

const workersOf = (manager: Manager): readonly string[] => manager.nodes.list({ role: 'worker' }).map(({ id }) => id)

async function fleet(bed: Testbed, more: Partial<NewToken> = {}) {
  const removals: string[] = []
  const openManager = async () =>
    await bed.openManager({
      ...MANAGER,
      onEvent: (event) => {
        if (event.event === 'node-removed') removals.push(event.reason)
      },
    })
  const manager = await openManager()
  const terms = { role: 'worker', uses: Infinity, lifetimeMs: Infinity, removeAfterMs: AWAY_MS, ...more } as const
  const made = await manager.tokens.create(terms)
  const open = async (directory: string, token = made.token) =>
    await bed.openNode({ directory, managers: [MANAGER.listen], token })
  return { manager, openManager, made, open, removals }
}

describe('a join token for temporary nodes', () => {
  it("a join token with no expiry and no use limit still works after two years, and nodes.list can filter by that token's id", async () => {
    await using bed = createTestbed()
    const { manager, made, open } = await fleet(bed)
    const terms = { id: made.id, expiresAt: null, maxUses: null, removeAfterMs: AWAY_MS }
    expect([made, ...manager.tokens.list()]).toMatchObject([terms, terms])
    await bed.advance(730 * DAY_MS)
    const node = await open('a')
    await open('b', (await manager.tokens.create({ role: 'worker' })).token)
    const listed = manager.nodes.list({ token: made.id })
    expect(listed).toMatchObject([{ id: node.id, tokenId: made.id, removeAfterMs: AWAY_MS }])
    expect(listed[0]?.notAfter).toBeLessThanOrEqual(bed.now() + DAY_MS)
    expect(manager.nodes.list({ role: 'worker' }).filter((one) => 'removeAfterMs' in one)).toHaveLength(1)
  })

  it('a join token without an expiry stops working after a completed root rotation, but not after an aborted rotation', async () => {
    await using bed = createTestbed()
    const { manager, open } = await fleet(bed)
    const states = (): readonly string[] => manager.tokens.list().map(({ state }) => state)
    const connect = bed.disconnect(await open('away'))
    await manager.root.rotate({ tokenOverlapMs: 0 })
    await bed.advance(1000)
    await manager.root.abort()
    connect()
    await bed.advance(HOUR_MS)
    expect([manager.root.status().phase, ...states()]).toEqual(['idle', 'live'])

    await manager.root.rotate({ tokenOverlapMs: 2 * HOUR_MS })
    await bed.advance(HOUR_MS)
    await open('in the overlap')
    const { token } = await manager.tokens.create({ role: 'worker', lifetimeMs: Infinity })
    expect(states()).toEqual(['live', 'live'])
    await bed.advance(2 * HOUR_MS)
    expect(states()).toEqual(['expired', 'live'])
    await open('afterwards', token)
  })

  it('a temporary node cannot get the manager role, and removeAfterMs must be within its allowed range', async () => {
    await using bed = createTestbed()
    const { manager, open } = await fleet(bed)
    await expect(manager.tokens.create({ role: 'manager', removeAfterMs: AWAY_MS })).rejects.toThrowCode('USAGE')
    for (const removeAfterMs of [0, MINUTE_MS - 1, 367 * DAY_MS])
      await expect(manager.tokens.rotate({ role: 'worker', removeAfterMs })).rejects.toThrowCode('USAGE')
    await expect(manager.tokens.create({ role: 'worker', removeAfterMs: Infinity })).rejects.toThrow(TypeError)
    await expect(manager.tokens.create({ role: 'worker', uses: -Infinity })).rejects.toThrow(TypeError)
    await expect(manager.nodes.promote((await open('a')).id)).rejects.toThrowCode('USAGE')
    expect(manager.tokens.list()).toMatchObject([{ state: 'live' }])
  })
})

describe('removal of temporary nodes', () => {
  it('the manager removes a temporary node that is offline for removeAfterMs, and keeps connected and permanent nodes', async () => {
    await using bed = createTestbed()
    const { manager, open, removals } = await fleet(bed)
    const [stays, goes] = [await open('stays'), await open('goes')]
    const permanent = await open('permanent', (await manager.tokens.create({ role: 'worker' })).token)
    const task = await manager.tasks.create({ nodeId: goes.id, spec: {} })
    await permanent.close()
    const connect = bed.disconnect(goes)
    await bed.advance(AWAY_MS - MINUTE_MS)
    expect(workersOf(manager)).toHaveLength(3)
    await bed.advance(2 * MINUTE_MS)
    expect(workersOf(manager)).toEqual([stays.id, permanent.id])
    expect(removals).toEqual(['away for too long'])
    expect(manager.tasks.list()).toMatchObject([{ id: task.id, state: 'orphaned' }])

    connect()
    await bed.advance(MINUTE_MS)
    expect(await goes.closed).toBe('evicted')
    expect((await open('goes')).id).not.toBe(goes.id)
  })

  it('the manager does not remove a temporary node whose certificate expired during a manager outage', async () => {
    await using bed = createTestbed()
    const { manager, openManager, open } = await fleet(bed)
    const [back, gone] = [await open('back'), await open('gone')]
    await manager.close()
    await gone.close()
    await bed.advance(3 * DAY_MS)
    const next = await openManager()
    await bed.advance(2 * MINUTE_MS)
    await expect.poll(() => next.nodes.list({ id: back.id })[0]?.state, { timeout: 20_000 }).toBe('ready')
    expect(workersOf(next)).toEqual([back.id, gone.id])
    await bed.advance(HOUR_MS + AWAY_MS)
    expect(workersOf(next)).toEqual([back.id])
  })

  it("the manager does not remove a temporary node while that node's tasks are in their grace period for stopping", async () => {
    await using bed = createTestbed()
    const { manager, open } = await fleet(bed)
    const node = await open('a')
    const begun = new EventTarget()
    node.run(async () => {
      begun.dispatchEvent(new Event('begun'))
      await once(begun, 'end')
    })
    await Promise.all([once(begun, 'begun'), manager.tasks.create({ spec: {}, stopGraceMs: HOUR_MS })])
    const closing = node.close()
    await expect.poll(() => manager.nodes.list({ id: node.id })[0]?.state, { timeout: 20_000 }).toBe('disconnected')
    await bed.advance(2 * AWAY_MS)
    expect(workersOf(manager)).toEqual([node.id])
    begun.dispatchEvent(new Event('end'))
    await closing
    await bed.advance(AWAY_MS + MINUTE_MS)
    expect(workersOf(manager)).toEqual([])
  })

  it('if the only worker connects by URL and goes offline, that worker is not removed until a day has passed or another node joins', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', url: 'https://app.example/leastwise' })
    const terms = { role: 'worker', uses: Infinity, lifetimeMs: Infinity, removeAfterMs: AWAY_MS } as const
    const { token } = await manager.tokens.create(terms)
    const open = async (directory: string) => await bed.openNode({ directory, managers: [manager.address], token })
    const first = await open('first')
    bed.disconnect(first)
    await bed.advance(5 * HOUR_MS)
    expect(workersOf(manager)).toEqual([first.id])
    const second = await open('second')
    await bed.advance(AWAY_MS + MINUTE_MS)
    expect(workersOf(manager)).toEqual([second.id])
    bed.disconnect(second)
    await bed.advance(DAY_MS + HOUR_MS)
    await bed.advance(2 * HOUR_MS)
    expect(workersOf(manager)).toEqual([])
  })

  it('short jobs that connect by URL one after another are removed, although each pause looks like an outage', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', url: 'https://app.example/leastwise' })
    const { token } = await manager.tokens.create({ role: 'worker', uses: Infinity, removeAfterMs: MINUTE_MS })
    const ids: string[] = []
    for (const directory of ['a', 'b', 'c']) {
      const job = await bed.openNode({ directory, managers: [manager.address], token })
      ids.push(job.id)
      bed.disconnect(job)
      await bed.advance(2 * MINUTE_MS)
      expect(workersOf(manager)).toEqual(ids.slice(-1))
    }
  })

  it('the manager removes no temporary node if all nodes lose their connections at the same time', async () => {
    await using bed = createTestbed()
    const { manager, open } = await fleet(bed)
    const nodes = [await open('a'), await open('b')]
    const cuts = nodes.map((node) => bed.disconnect(node))
    await bed.advance(5 * HOUR_MS)
    for (const connect of cuts) connect()
    await bed.advance(AWAY_MS + MINUTE_MS)
    expect(workersOf(manager)).toEqual(nodes.map(({ id }) => id))
  })
})
