import { readFileSync } from 'node:fs'
import { isNodeEvicted, isSerialEvicted, MAX_EVICTIONS, nodeOf, parseNodeId } from '@leastwise/identity'
import { listTokens } from '@leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { checkRoomForRemoval } from '../../../../packages/cluster/src/manager/nodes/temporary/departure.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
} from '../../../../packages/cluster/src/manager/state/cluster-decider.ts'
import type { ClusterCommand } from '../../../../packages/cluster/src/manager/state/cluster-state.ts'
import { absenceOf } from '../../../../packages/cluster/src/manager/state/parts/absences.ts'
import { encodeClusterSnapshot } from '../../../../packages/cluster/src/manager/state/store.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../../packages/cluster/src/manager/state/validate-events.ts'
import { createFleetRig, idOf, joinCommands, serialOf } from '../../support/fleet-support.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const AWAY_MS = 5 * MINUTE_MS

const noteTime = (past: number): ClusterCommand => ({ part: 'absences', command: { type: 'note-time', past } })

describe('the absence of a temporary node', () => {
  it('counts from its join if it never opens a session, and begins again after a short session', async () => {
    const { startManager, join, run, isMember } = await createFleetRig()
    using manager = startManager()
    const nodes = [await join(1, AWAY_MS), await join(2, AWAY_MS), await join(3, AWAY_MS)] as const
    await run(AWAY_MS - MINUTE_MS)
    manager.presence.set(nodes[2], 'ready')
    manager.presence.set(nodes[2], 'disconnected')
    await run(2 * MINUTE_MS)
    expect(nodes.map(isMember)).toEqual([false, false, true])
    await run(AWAY_MS)
    expect(isMember(nodes[2])).toBe(false)
  })

  it('does not change when the clock is set forward or back', async () => {
    const { startManager, join, run, isMember, time } = await createFleetRig()
    using _manager = startManager()
    const node = await join(1, AWAY_MS)
    for (const stepMs of [400 * DAY_MS, -800 * DAY_MS]) {
      time.offset += stepMs
      await run(2 * MINUTE_MS)
      expect(isMember(node)).toBe(true)
    }
    await run(AWAY_MS)
    expect(isMember(node)).toBe(false)
  })

  it('does not count while the log or the other managers are out of reach, or the process is paused', async () => {
    const { startManager, join, run, isMember } = await createFleetRig()
    using manager = startManager()
    const node = await join(1, AWAY_MS)
    await run(AWAY_MS - MINUTE_MS)
    manager.log.isDown = true
    await run(2 * AWAY_MS)
    manager.log.isDown = false
    manager.presence.currentFrom(Infinity)
    await run(2 * AWAY_MS)
    manager.presence.currentFrom(0)
    await run(HOUR_MS, HOUR_MS)
    await run(AWAY_MS - MINUTE_MS)
    expect([isMember(node), manager.events]).toEqual([true, ['background-failed']])
    await run(2 * MINUTE_MS)
    expect(isMember(node)).toBe(false)
  })

  it('does not count while the node is connected to another manager, or while that manager is silent', async () => {
    const { startManager, join, run, isMember } = await createFleetRig()
    using manager = startManager()
    const [node, other] = [await join(1, AWAY_MS), idOf(99)]
    manager.presence.elsewhere(other, { nodes: [node] })
    await run(2 * AWAY_MS)
    manager.presence.elsewhere(other, null)
    await run(2 * AWAY_MS)
    expect(isMember(node)).toBe(true)
    manager.presence.elsewhere(other, { nodes: [] })
    await run(AWAY_MS + MINUTE_MS)
    expect(isMember(node)).toBe(false)
  })

  it('adds up over restarts of the manager, without the time between them', async () => {
    const { startManager, join, run, isMember, store } = await createFleetRig()
    const node = await join(1, 3 * HOUR_MS)
    for (const stays of [true, true, false]) {
      const manager = startManager({ isSteady: true })
      await run(80 * MINUTE_MS, MINUTE_MS)
      manager.close()
      await run(DAY_MS, DAY_MS)
      expect(isMember(node)).toBe(stays)
      const kept = decodeClusterSnapshot((await encodeClusterSnapshot(store.state(), 1n, 1n)).data)
      expect(kept.absences.nodes.size).toBe(Number(stays))
    }
  })

  it('lasts over an hour after a restart if its certificate has expired meanwhile', async () => {
    const { startManager, join, run, isMember } = await createFleetRig()
    const node = await join(1, AWAY_MS)
    await run(2 * DAY_MS, DAY_MS)
    using _manager = startManager({ isSteady: true })
    await run(HOUR_MS, AWAY_MS)
    expect(isMember(node)).toBe(true)
    await run(3 * AWAY_MS, AWAY_MS)
    expect(isMember(node)).toBe(false)
  })

  it('counts again after a day in which all nodes were cut off, or when a node joins', async () => {
    const { startManager, join, run, isMember } = await createFleetRig()
    using manager = startManager({ isSteady: true })
    const cutOff = async (...numbers: readonly number[]) => {
      for (const number of numbers) manager.presence.set(await join(number, AWAY_MS), 'ready')
      await run(MINUTE_MS)
      for (const number of numbers) manager.presence.set(idOf(number), 'down')
      await run(23 * HOUR_MS, HOUR_MS)
      expect(numbers.map(idOf).map(isMember)).toEqual([true, true])
    }
    await cutOff(1, 2)
    await run(3 * HOUR_MS, HOUR_MS)
    expect([1, 2].map(idOf).map(isMember)).toEqual([false, false])
    await cutOff(3, 4)
    await join(5)
    await run(AWAY_MS + MINUTE_MS)
    expect([3, 4].map(idOf).map(isMember)).toEqual([false, false])
  })
})

describe('the state of a cluster with temporary nodes', () => {
  it('stops growing, and a removed node is refused for as long as its certificate is valid', async () => {
    const { startManager, run, store, now } = await createFleetRig()
    await store.commit(() => [noteTime(now()), { part: 'tasks', command: { type: 'set-history', limit: 20 } }])
    const [perWave, sizes] = [50, [] as number[]]
    for (let wave = 0; wave < 20; wave += 1) {
      // The manager is replaced twice a day.
      using manager = startManager({ isSteady: true })
      const numbers = Array.from({ length: perWave }, (_, at) => wave * perWave + at)
      await store.commit(() =>
        numbers.flatMap((number): readonly ClusterCommand[] => {
          const task = { id: `t${number}`, nodeId: idOf(number), command: ['true'], secrets: [], now: now() }
          return [...joinCommands(number, now(), AWAY_MS), { part: 'tasks', command: { type: 'run', ...task } }]
        }),
      )
      for (const number of numbers) manager.presence.named(idOf(number), 'pod')
      await run(11.5 * HOUR_MS, HOUR_MS / 2)
      const { membership, evictions, tasks } = store.state()
      expect([membership.nodes.size, tasks.byId.size, tasks.byNode.size]).toEqual([0, 20, 20])
      expect(manager.presence.seen(idOf(wave * perWave))).toEqual({ host: null, heardAt: null })
      const valid = Math.max(0, wave - 3) * perWave
      expect(isNodeEvicted(evictions.set, idOf(valid), now())).toBe(true)
      expect(isSerialEvicted(evictions.set, serialOf(valid), now())).toBe(true)
      expect(evictions.size).toBeLessThanOrEqual(2 * 5 * perWave)
      sizes.push((await encodeClusterSnapshot(store.state(), 1n, 1n)).data.length)
    }
    expect(Math.max(...sizes.slice(10))).toBeLessThan(1.02 * Math.max(...sizes.slice(0, 10)))
  })

  it('loses no eviction when nodes are removed and managers start under a clock that is ahead', async () => {
    const { startManager, join, run, store, now, time, isMember } = await createFleetRig()
    const nodeId = parseNodeId(await join(1))
    await store.commit(() => [
      noteTime(now()),
      { part: 'membership', command: { type: 'evict', nodeId, reason: 'stolen', now: now() } },
    ])
    const temporary = await join(2, AWAY_MS)
    time.offset += 200 * DAY_MS
    for (let start = 0; start < 2; start += 1) {
      using _manager = startManager({ isSteady: true })
      await run(2 * HOUR_MS, AWAY_MS)
    }
    expect([isMember(temporary), store.state().evictions.size]).toEqual([false, 4])
  })

  it('is read as release 0.3 stored it, from the log and from a snapshot', () => {
    const file = new URL('../../../vectors/cluster/temporary-nodes.json', import.meta.url)
    const stored = JSON.parse(readFileSync(file, 'utf8')) as { entries: readonly string[]; snapshot: string }
    const replayed = stored.entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)
    for (const { tokens, membership, absences } of [replayed, decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
      expect(listTokens(tokens, 0)).toMatchObject([{ id: idOf(7), removeAfterMs: DAY_MS }])
      expect(nodeOf(membership, idOf(1))).toMatchObject({ tokenId: idOf(7), removeAfterMs: DAY_MS })
      expect([1, 2].map((number) => absenceOf(absences, idOf(number))?.awayMs)).toEqual([HOUR_MS, undefined])
      expect(absences.past).toBe(1000)
    }
  })

  it('refuses further temporary nodes when their evictions could fill the list', () => {
    const withSize = (size: number) => (): void => {
      checkRoomForRemoval({ evictions: { ...emptyCluster.evictions, size } })
    }
    expect(withSize(MAX_EVICTIONS / 4 - 1)).not.toThrow()
    expect(withSize(MAX_EVICTIONS / 4)).toThrowCode('MEMBERSHIP_FULL')
  })

  it('takes no temporary token or node beside a manager of release 0.2', () => {
    const event = { type: 'manager-announced', nodeId: idOf(9), address: 'a:1', reads: 2 } as const
    const mixed = evolveCluster(emptyCluster, { part: 'managers', event })
    const terms = { id: idOf(1), role: 'worker', secretHash: 'a'.repeat(64), now: 1, ttlMs: null, maxUses: null }
    const mint = (more: object) => [{ part: 'tokens', command: { type: 'mint', ...terms, ...more } } as ClusterCommand]
    expect(() => decideCluster(mixed, mint({ removeAfterMs: AWAY_MS }))).toThrowCode('MANAGER_TOO_OLD')
    expect(() => decideCluster(mixed, joinCommands(1, 1, AWAY_MS))).toThrowCode('MANAGER_TOO_OLD')
    expect(decideCluster(mixed, [...mint({}), noteTime(1)]).map(({ part }) => part)).toEqual(['tokens'])
  })
})
