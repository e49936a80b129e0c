import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, get } from 'node:https'
import { text } from 'node:stream/consumers'
import type { Manager, NodeLabels } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterEvent } from '../../../packages/manager/src/state/cluster-state.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { buildSetLabelsCommand, labelsOf } from '../../../packages/manager/src/state/parts/labels.ts'
import { idOf, joinCommands } from '../../cluster/support/fleet-support.ts'
import { BUILDS, clusterWith, MANAGER } from '../../cluster/support/join-rule-rig.ts'
import { listenForTest, ORIGIN } from '../../cluster/support/proof-support.ts'

/** Opens a worker whose function `wait` runs until it is stopped. */
async function joinWith(bed: Testbed, manager: Manager, directory: string, labels: NodeLabels = {}) {
  const { token } = await manager.tokens.create({ role: 'worker', labels })
  const node = await bed.openNode({ directory, managers: [manager.address], token })
  node.run('wait', async (_task, { signal }) => {
    await once(signal, 'abort')
  })
  return node
}

describe('the labels of a node', () => {
  it('come from a token, a join rule or an operator, select nodes in lists, and survive a restart', async () => {
    await using bed = createTestbed()
    const { manager, openManager, open } = await clusterWith(bed, { ...BUILDS, labels: { kind: 'ci' } })
    const [job, server] = [await open('job'), await joinWith(bed, manager, 'a', { kind: 'web', rack: 'a=1' })]
    expect([manager.tokens.list().at(-1)?.labels, manager.joinRules.list()[0]?.labels]).toEqual([
      { kind: 'web', rack: 'a=1' },
      { kind: 'ci' },
    ])
    const idsWith = (label: string): readonly string[] => manager.nodes.list({ label }).map(({ id }) => id)
    expect(['kind', 'kind=ci', 'rack=a=1', 'rack=a', 'constructor'].map(idsWith)).toEqual([
      [job.id, server.id],
      [job.id],
      [server.id],
      [],
      [],
    ])
    const change = { set: { disk: 'ssd', kind: 'db' }, remove: ['rack', 'absent'] }
    expect((await manager.nodes.label(server.id, change)).labels).toEqual(change.set)
    expect(await manager.nodes.label(job.id, { remove: ['kind'] })).not.toHaveProperty('labels')
    await manager.close()
    expect((await openManager()).nodes.list({ role: 'worker' }).map(({ labels }) => labels)).toEqual([
      undefined,
      change.set,
    ])
  })

  it('are refused if they are malformed or too many, and nothing changes then', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager(MANAGER)
    const many = (count: number): NodeLabels =>
      Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, '']))
    const { id } = await joinWith(bed, manager, 'a', many(32))
    const bad = [
      { '': 'a' },
      { 'a b': 'c' },
      { a: 'b\n' },
      { a: ' b' },
      { a: 'x'.repeat(2048) },
      many(33),
      JSON.parse('{"__proto__":"a"}') as NodeLabels,
    ]
    for (const labels of bad) {
      await expect(manager.tokens.create({ role: 'worker', labels })).rejects.toThrowCode('USAGE')
      await expect(manager.joinRules.create({ ...BUILDS, labels })).rejects.toThrowCode('USAGE')
      await expect(manager.tasks.create({ spec: {}, nodeLabels: labels })).rejects.toThrowCode('USAGE')
    }
    for (const change of [{}, { set: { more: '' } }, { remove: ['k1='] }, { set: { k1: 'a' }, remove: ['k1'] }])
      await expect(manager.nodes.label(id, change)).rejects.toThrowCode('USAGE')
    expect(manager.nodes.inspect(id).labels).toEqual(many(32))
  })

  it('are in the peer of a request and of a connection at a manager, and a connection that loses its label is cut', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ ...MANAGER, origin: ORIGIN })
    const [agent, plain] = [await joinWith(bed, manager, 'a', { server: 's42' }), await joinWith(bed, manager, 'b')]
    const peerOf = async ({ http }: typeof agent) =>
      await manager.http.peerOf(new Request(ORIGIN, { headers: await http.headers({ method: 'GET', url: ORIGIN }) }))
    const peer = await peerOf(agent)
    expect([peer?.labels, (await peerOf(plain))?.labels, Object.isFrozen(peer?.labels)]).toEqual([
      { server: 's42' },
      {},
      true,
    ])

    const server = createServer(manager.tls.serverOptions(), (request, response) =>
      response.write(manager.tls.peerOf(request)?.labels?.['server'] ?? ''),
    )
    manager.tls.serve(server, { admit: (caller) => caller?.labels?.['server'] === 's42' })
    const port = await listenForTest(server)
    const call = async ({ tls }: typeof agent) =>
      (
        await once(get({ host: '127.0.0.1', port, agent: tls.agent({ role: 'manager' }) }), 'response')
      )[0] as NodeJS.ReadableStream
    await expect(call(plain)).rejects.toThrow()
    const response = await call(agent)
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
    expect(String((await once(response, 'data'))[0])).toBe('s42')
    const cut = expect(text(response)).rejects.toThrow()
    await manager.nodes.label(agent.id, { set: { server: 's43' } })
    await cut
    expect(peer?.labels).toEqual({ server: 's43' })
  })

  it('decide where a task runs, and what a node says about itself does not', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager(MANAGER)
    const [slow, fast] = [
      await joinWith(bed, manager, 'a', { disk: 'hdd', rack: '7' }),
      await joinWith(bed, manager, 'b', { disk: 'ssd', rack: '7' }),
    ]
    const task = { handler: 'wait', nodeLabels: { disk: 'ssd', rack: '7' } }
    for (const key of ['a', 'b']) expect((await manager.tasks.create({ ...task, key })).nodeId).toBe(fast.id)
    const now = { readyWithinMs: 0 }
    await expect(manager.tasks.create({ ...task, key: 'a', nodeLabels: { rack: '7' } })).rejects.toThrowCode(
      'TASK_KEY_IN_USE',
    )
    await expect(manager.tasks.create({ ...task, nodeId: slow.id }, now)).rejects.toThrow(
      /lacks one of the labels disk=ssd,rack=7/,
    )
    await expect(manager.tasks.create({ ...task, nodeLabels: { gpu: '' } }, now)).rejects.toThrow(
      /no worker with the labels gpu=/,
    )
    // Each worker sends this label in the description of its session.
    expect(manager.nodes.list({ label: 'leastwise.abilities' })).toEqual([])
  })

  it('decide where the copies of a service run, also after a change', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager(MANAGER)
    const [a, b] = [await joinWith(bed, manager, 'a'), await joinWith(bed, manager, 'b')]
    const service = { name: 'web', handler: 'wait', replicas: 2, nodeLabels: { disk: 'ssd' } }
    const after = async (change: Promise<unknown>) => {
      await change
      for (let step = 0; step < 8; step += 1) await bed.advance(2000)
      const { tasks, state, reason } = manager.services.inspect('web')
      return [tasks.map(({ nodeId }) => nodeId), reason ?? state]
    }
    const label = async (id: string, disk: string) => await after(manager.nodes.label(id, { set: { disk } }))
    expect(await after(manager.services.apply(service))).toEqual([[], expect.stringContaining('labels disk=ssd')])
    expect(await label(a.id, 'ssd')).toEqual([[a.id, a.id], 'settled'])
    expect(await label(a.id, 'hdd')).toEqual([
      [a.id, a.id],
      expect.stringContaining(`a copy stays on the node ${a.id}`),
    ])
    expect(await label(b.id, 'ssd')).toEqual([[b.id, b.id], 'settled'])
    await manager.nodes.evict(a.id)
    await label(b.id, 'nvme')
    expect(await after(manager.services.apply({ ...service, nodeLabels: { disk: 'nvme' } }))).toEqual([
      [b.id, b.id],
      'settled',
    ])
  })
})

describe('stored labels', () => {
  it('are read from entries and snapshots', () => {
    const sample = new URL('../../vectors/cluster/labels.json', import.meta.url)
    const { events } = JSON.parse(readFileSync(sample, 'utf8')) as { readonly events: readonly ClusterEvent[] }
    const replayed = events.reduce(evolveCluster, emptyCluster)
    for (const { labels } of [replayed, [...snapshotEventsOf(replayed)].reduce(evolveCluster, emptyCluster)])
      expect([labelsOf(labels, 'tokens', 't1'), labelsOf(labels, 'nodes', 'n1'), labels.nodes.size]).toEqual([
        { disk: 'ssd' },
        { disk: 'ssd', rack: '7' },
        1,
      ])
    expect(decideCluster(emptyCluster, [buildSetLabelsCommand('nodes', 'n1')])).toEqual([])
  })

  it('are deleted with their node or token', () => {
    let state = emptyCluster
    const commit = (commands: readonly ClusterCommand[]): readonly number[] => {
      state = decideCluster(state, commands).reduce(evolveCluster, state)
      return [state.labels.nodes.size, state.labels.tokens.size]
    }
    const mint = { type: 'mint', id: idOf(7), role: 'worker', secretHash: 'a'.repeat(64), now: 1, ttlMs: 1, maxUses: 1 }
    const labelled = [
      buildSetLabelsCommand('nodes', idOf(1), { a: 'b' }),
      buildSetLabelsCommand('tokens', idOf(7), { a: 'b' }),
    ]
    expect(commit([...joinCommands(1, 1), { part: 'tokens', command: mint } as ClusterCommand, ...labelled])).toEqual([
      1, 1,
    ])
    expect(commit(buildEvictionCommands(state, idOf(1), 'gone', 5))).toEqual([0, 1])
    expect(commit([{ part: 'tokens', command: { type: 'prune', now: 5 } }])).toEqual([0, 0])
  })
})
