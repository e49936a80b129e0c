import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, type ManagerEvent, type NodeEvent, openManager, openNode } from 'leastwise'
import { callManager } from 'leastwise/operator'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { until } from '../../../test/support/until.ts'
import { type End, type Line, openLines } from '../cluster/support/service-stacks.ts'

/** A manager, a node of the zone `api` and one of the zone `web`. */
async function openCluster() {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const data = join(directory, 'manager')
  const events: ((ManagerEvent | NodeEvent) & { readonly of: string })[] = []
  const noting = (of: string) => (event: ManagerEvent | NodeEvent) => {
    events.push({ ...event, of })
  }
  const manager = await openManager({ directory: data, listen: '127.0.0.1:0', onEvent: noting('manager') })
  const trustBundle = (): string => manager.trustBundle
  const joinAs = async (zone: string) => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    const options = { directory: join(directory, zone), managers: [manager.address], token, onEvent: noting(zone) }
    return { ...(await openNode(options)), callee: { zone }, trustBundle }
  }
  const [api, web] = await Promise.all([joinAs('api'), joinAs('web')])
  onTestFinished(async () => {
    await Promise.all([api.close(), web.close()])
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const count = (of: string, kind: string): number =>
    events.filter((event) => event.of === of && event.event === kind).length
  const order = async (path: string, body: object): Promise<void> => {
    await callManager(data, { path, body })
  }
  return {
    ...{ manager, api, web, order, count },
    hub: { tls: manager.tls, callee: { role: 'manager' }, trustBundle } satisfies End,
    refusals: (of: string) =>
      events.flatMap((event) => (event.of === of && event.event === 'peer-refused' ? [event.code] : [])),
    troubles: () => events.filter(({ event }) => event === 'peer-refused' || event.endsWith('disconnected')),
    /** Resolves when both nodes trust only the new root. */
    rotate: async (body: object) => {
      await order('root/rotate', body)
      const counts = (kind: string): number[] => [count('api', kind), count('web', kind)]
      // A rotation takes about 200 turns of the event loop, and the load makes them long. So each step has its own wait.
      await until('the new root to come', () => Math.min(...counts('trust-bundle')) >= 1)
      await until('the renewals', () => Math.min(...counts('renewed')) >= 1)
      await until('the old root to leave', () => Math.min(...counts('trust-bundle')) >= 2)
      expect(counts('trust-bundle')).toEqual([2, 2])
    },
  }
}

/** Holds one request open on each line. */
async function holdAll(lines: readonly Line[]) {
  const held = await Promise.all(lines.map(async ({ hold }) => await hold()))
  return {
    answers: async () => await Promise.all(held.map(async ({ answer }) => await answer)),
    release: () => {
      for (const { release } of held) release()
    },
  }
}

/** Runs `change` while each line has a long request and three callers with short ones. All of them have to succeed. */
async function expectDrained(lines: readonly Line[], change: () => Promise<void>): Promise<void> {
  const held = await holdAll(lines)
  const former = lines.flatMap(({ open }) => open())
  const failures: string[] = []
  const over = new AbortController()
  const keepAsking = async ({ name, ask }: Line): Promise<void> => {
    for (let round = 1; !over.signal.aborted; round += 1) {
      await Promise.all(
        [1, 2, 3].map(async () => await ask().catch((error: unknown) => failures.push(`${name}: ${String(error)}`))),
      )
      // A request that follows a response at once is the most likely to cross a GOAWAY frame.
      if (round % 2 === 0) await pause(150)
    }
  }
  const load = lines.map(keepAsking)
  try {
    await change()
    held.release()
    expect(await held.answers()).toEqual(lines.map(() => 'ok'))
    await until('the former connections to end', () => former.every(({ destroyed }) => destroyed))
  } finally {
    over.abort()
    await Promise.all(load)
  }
  expect(failures).toEqual([])
}

// A node needs an in-memory file system.
describe('connections between services', requires('tmpfs'), () => {
  it('no request fails when the server, the client or a manager renews its certificate', async () => {
    const { api, web, hub, manager, order, count, troubles } = await openCluster()
    const renew = (zone: string, node: string) => async () => {
      const before = count(zone, 'renewed')
      await order('node/renew', { node })
      if (zone !== 'manager') await until('the renewal', () => count(zone, 'renewed') > before)
    }
    await expectDrained(await openLines(web, api), renew('api', api.id))
    await expectDrained(await openLines(web, api, { onlyNodes: true }), renew('web', web.id))
    await expectDrained(await openLines(web, hub), renew('manager', manager.id))
    expect(troubles()).toEqual([])
  })

  it('no request fails and no node loses its session during a planned root rotation', async () => {
    const { api, web, hub, rotate, troubles } = await openCluster()
    const pairs = [
      [web, api],
      [web, hub],
      [hub, api],
    ] as const
    const lines = await Promise.all(pairs.map(async ([from, to]) => await openLines(from, to, { onlyNodes: true })))
    await expectDrained(lines.flat(), async () => {
      await rotate({ tokenOverlapMs: 0 })
    })
    expect(troubles()).toEqual([])
  })

  it('replacing a compromised root closes the open connections and emits an event', async () => {
    const { api, web, hub, rotate, refusals } = await openCluster()
    const lines = [
      ...(await openLines(web, api, { onlyNodes: true })),
      ...(await openLines(hub, api, { onlyNodes: true })),
    ]
    const held = await holdAll(lines)
    await rotate({ exposed: true })
    expect(await held.answers()).toEqual(lines.map(() => 'failed'))
    expect(['api', 'web', 'manager'].flatMap(refusals).length).toBeGreaterThanOrEqual(lines.length)
    for (const { ask } of lines) expect(await ask()).toBe('ok')
  })

  it("if autolock or a role change revokes a node's key, that node's open connections are closed and the peer emits an event", async () => {
    const { api, web, hub, manager, order, refusals } = await openCluster()
    const ofManager = await holdAll(await openLines(hub, api, { onlyNodes: true }))
    await manager.autolock.on({ unlockKey: createUnlockKey() })
    expect(await ofManager.answers()).toEqual(['failed', 'failed', 'failed'])
    expect(refusals('api')).toEqual(['PEER_EVICTED', 'PEER_EVICTED', 'PEER_EVICTED'])

    const ofWorker = await holdAll(await openLines(api, hub, { onlyNodes: true }))
    const bystander = await holdAll(await openLines(web, hub))
    await order('node/promote', { node: api.id })
    expect(await ofWorker.answers()).toEqual(['failed', 'failed', 'failed'])
    expect(refusals('manager')).toEqual(['PEER_WRONG_ROLE', 'PEER_WRONG_ROLE', 'PEER_WRONG_ROLE'])
    bystander.release()
    expect(await bystander.answers()).toEqual(['ok', 'ok', 'ok', 'ok'])
  })

  it("an eviction closes all connections to and from the evicted node, and the node's peers emit an event", async () => {
    const { api, web, manager, refusals } = await openCluster()
    const lines = [...(await openLines(web, api)), ...(await openLines(api, web, { onlyNodes: true }))]
    const held = await holdAll(lines)
    await manager.nodes.evict(api.id)
    expect(await held.answers()).toEqual(lines.map(() => 'failed'))
    expect(refusals('web')).toEqual(Array.from({ length: 6 }, () => 'PEER_EVICTED'))
  })

  it('closing a node or manager lets open requests finish, and then closes its connections', async () => {
    const { api, web, hub, manager } = await openCluster()
    const expectEnded = async (lines: readonly Line[], close: () => Promise<void>): Promise<void> => {
      const held = await holdAll(lines)
      for (const { ask } of lines) await ask()
      await close()
      for (const { name, ask } of lines) expect(await ask().catch(() => ''), name).toBe('')
      held.release()
      expect(await held.answers()).toEqual(lines.map(() => 'ok'))
      await until('the connections to end', () => lines.every(({ open }) => open().length === 0))
    }
    const [served, called] = [await openLines(hub, api), await openLines(api, hub, { onlyNodes: true })]
    await expectEnded([...served, ...called], api.close)
    await expect(called[0]?.ask()).rejects.toMatchObject({ code: 'NODE_CLOSED' })
    await expect(called[1]?.ask()).rejects.toMatchObject({ code: 'NODE_CLOSED' })
    const ofManager = [...(await openLines(web, hub)), ...(await openLines(hub, web, { onlyNodes: true }))]
    await expectEnded(ofManager, manager.close)
  })

  it('a request that is still open 30 seconds after the node was closed is cut', async () => {
    const { api, web } = await openCluster()
    const held = await holdAll(await openLines(web, api))
    using timers = vi.spyOn(globalThis, 'setTimeout')
    await api.close()
    const cuts = timers.mock.calls.filter(([, ms]) => ms === 30_000)
    expect(cuts).toHaveLength(1)
    cuts[0]?.[0]()
    expect(new Set(await held.answers())).toEqual(new Set(['failed']))
  })
})
