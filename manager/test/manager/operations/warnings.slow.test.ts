import { once } from 'node:events'
import type { Manager } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { parseAbilities } from '../../../packages/contract/src/nodes/abilities.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { groupNodesByAbilities } from '../../../packages/manager/src/state/nodes/shared-abilities.ts'
import { openAgentBed } from '../../cluster/support/agent-bed.ts'

const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000]

/** Returns the warnings of `status`, and checks that the metrics have the same. */
async function warningsOf(manager: Pick<Manager, 'metrics' | 'status'>) {
  const { warnings } = (await manager.status()).cluster!
  const expected = warnings.flatMap(({ kind, count, at }) => [
    `leastwise_warnings{kind="${kind}"} ${count}`,
    ...(at === undefined ? [] : [`leastwise_warning_expiry_timestamp_seconds{kind="${kind}"} ${at / 1000}`]),
  ])
  expect(new Set(manager.metrics().match(/^leastwise_warning.* [1-9].*$/gm))).toEqual(new Set(expected))
  return warnings
}

describe('warnings in status and metrics', () => {
  it('a secret has a warning in the last fifth of its lifetime, and a condition after its end', async () => {
    const { bed, manager } = await openAgentBed()
    await manager.secrets.import('KEY=heron', { grant: { zone: 'shop' } })
    await manager.secrets.update('KEY', 'otter', { expiresInMs: 10 * HOUR_MS })
    const at = manager.secrets.versions('KEY')[0]!.expiresAt!
    expect(manager.metrics()).toContain(`leastwise_secret_expiry_timestamp_seconds{secret="KEY"} ${at / 1000}\n`)
    await bed.advance(7 * HOUR_MS)
    expect(await warningsOf(manager)).toEqual([])
    await bed.advance(2 * HOUR_MS)
    expect(await warningsOf(manager)).toEqual([{ kind: 'secrets-ending', count: 1, some: ['KEY'], at }])
    expect((await manager.status()).degraded).toBe(false)
    await bed.advance(2 * HOUR_MS)
    expect(await warningsOf(manager)).toEqual([])
    expect((await manager.status()).conditions).toMatchObject([{ kind: 'secret-expired' }])
  })

  it('a late certificate shows although a temporary node has an earlier end', async () => {
    const { bed, manager, join } = await openAgentBed()
    const machine = await join('machine')
    await machine.close()
    await bed.advance(85 * DAY_MS)
    await join('job', { removeAfterMs: 600_000 })
    const at = manager.nodes.inspect(machine.id).notAfter
    expect(await warningsOf(manager)).toEqual([{ kind: 'certificates-ending', count: 1, some: [machine.id], at }])
  })

  it('a join token has a warning before its end only if machines use it', async () => {
    const { bed, manager, join } = await openAgentBed()
    const terms = { uses: 5, lifetimeMs: 2 * DAY_MS }
    await manager.tokens.create({ role: 'worker', ...terms })
    const { tokenId = '' } = manager.nodes.inspect((await join('machine', terms)).id)
    await bed.advance(2 * DAY_MS - HOUR_MS)
    expect(await warningsOf(manager)).toMatchObject([{ kind: 'tokens-ending', some: [tokenId] }])
    await manager.tokens.revoke(tokenId)
    expect(await warningsOf(manager)).toEqual([])
  })

  it('a lost worker with a running task has a warning, also after a restart of the manager', async () => {
    const { bed, manager, openManager, join } = await openAgentBed()
    const [busy, idle] = [await join('busy'), await join('idle'), await join('connected')]
    busy.run('wait', async (_task, { signal }) => {
      await once(signal, 'abort')
    })
    await bed.advance(1000)
    await manager.tasks.create({ handler: 'wait' })
    await bed.advance(1000)
    const [reconnect] = [bed.disconnect(busy), bed.disconnect(idle)]
    await bed.advance(60_000)
    const lost = [{ kind: 'nodes-lost', count: 1, some: [busy.id] }]
    expect(await warningsOf(manager)).toEqual(lost)
    await manager.close()
    const again = await openManager()
    expect(await warningsOf(again)).toEqual([])
    await bed.advance(60_000)
    expect(await warningsOf(again)).toEqual(lost)
    reconnect()
    await bed.advance(120_000)
    expect(await warningsOf(again)).toEqual([])
  })

  it('the series of events, warnings and tasks start at 0', async () => {
    const { manager, join } = await openAgentBed()
    for (const series of [
      'events_by_kind_total{event="renewal-failed"}',
      'events_by_kind_total{event="node-connected"}',
      'warnings{kind="nodes-lost"}',
      'tasks{state="failed"}',
    ])
      expect(manager.metrics()).toContain(`leastwise_${series} 0\n`)
    await join('agent')
    expect(manager.metrics()).toContain('leastwise_events_by_kind_total{event="node-connected"} 1\n')
  })
})

describe('agents that run now and then', () => {
  it('only a closed agent with a function makes its zone not ready, also after a restart of the manager', async () => {
    const { bed, manager, openManager, join } = await openAgentBed()
    const [cron, jobs] = [await join('cron', { zone: 'cron' }), await join('jobs', { zone: 'jobs' })]
    jobs.run('report', () => undefined)
    await bed.advance(1000)
    await Promise.all([cron.close(), jobs.close()])
    await bed.advance(60_000)
    const conditions = [{ kind: 'zone-not-ready', zone: 'jobs' }]
    expect(await manager.status()).toMatchObject({ conditions })
    await manager.close()
    const again = await openManager()
    await bed.advance(60_000)
    expect(await again.status()).toMatchObject({ conditions })
  })

  it('a manager remembers an agent without functions that was connected to another manager', () => {
    const presence = createPresenceTracker()
    presence.elsewhere('other', {
      nodes: ['a'],
      abilities: groupNodesByAbilities([parseAbilities('worker agent functions')]),
    })
    presence.elsewhere('other', { nodes: [] })
    expect(presence.seen('a').takesNoTasks).toBe(true)
    presence.described('a', parseAbilities('worker agent functions =report'))
    expect(presence.seen('a').takesNoTasks).toBeUndefined()
  })
})
