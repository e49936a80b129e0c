import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, openManager, openNode } from 'leastwise'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import type { AssignmentSet } from 'leastwise/swarm'
import { joinCluster, runAgent } from 'leastwise/swarm/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { until } from '../../../test/support/until.ts'
import { DESCRIPTION, probeAgent } from '../support/swarm-probe.ts'

const MARK = 'marked secret of the inner zone'

describe('zones', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    await manager.secrets.create({ name: 'inner-key', value: MARK, zone: 'inner' })
    await manager.secrets.create({ name: 'any-key', value: 'for all' })
  })
  afterAll(async () => {
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const tokenFor = async (zone?: string): Promise<string> =>
    (await manager.tokens.create({ role: 'worker', ...(zone === undefined ? {} : { zone }) })).token
  const joined = async (name: string, zone?: string) => {
    const node = await openNode({
      directory: join(directory, name),
      managers: [manager.address],
      token: await tokenFor(zone),
    })
    await until(`${name} is ready`, () =>
      manager.nodes.list().some(({ id, state }) => id === node.id && state === 'ready'),
    )
    return node
  }

  it("a task for a zone is assigned to the zone's ready node with the fewest tasks, and is refused if the zone has no ready node", async () => {
    const sleep = { zone: 'busy', command: ['/bin/sleep', '60'] }
    await expect(manager.tasks.create(sleep)).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    await using _elsewhere = await joined('elsewhere', 'other')
    await using _nowhere = await joined('nowhere')
    await expect(manager.tasks.create(sleep)).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    const nodes = [await joined('first', 'busy'), await joined('second', 'busy'), await joined('third', 'busy')]
    const tasks = []
    for (let count = 0; count < 6; count += 1) tasks.push(await manager.tasks.create(sleep))
    for (const { id } of nodes) expect(tasks.filter(({ nodeId }) => nodeId === id)).toHaveLength(2)
    // Ended tasks do not count as load.
    const freed = tasks.filter(({ nodeId }) => nodeId === nodes[1]?.id)
    for (const { id } of freed) await manager.tasks.remove(id)
    expect((await manager.tasks.create(sleep)).nodeId).toBe(nodes[1]?.id)
    for (const node of nodes) await node.close()
    await until('they are gone', () =>
      manager.nodes.list().every(({ zone, state }) => zone !== 'busy' || state !== 'ready'),
    )
    await expect(manager.tasks.create(sleep)).rejects.toMatchObject({ code: 'NO_NODE_READY' })
  })

  it('a secret that is restricted to a zone is given to tasks in that zone, and refused to tasks in other zones', async () => {
    await using inside = await joined('inside', 'inner')
    await using outside = await joined('outside', 'outer')
    await using without = await joined('without')
    const command = ['/bin/sh', '-c', 'wc -c <"$LEASTWISE_SECRETS_DIR/key"']
    const secrets = { key: 'inner-key' }
    const { id, nodeId } = await manager.tasks.create({ zone: 'inner', command, secrets })
    expect(nodeId).toBe(inside.id)
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete' })
    for (const place of [{ nodeId: outside.id }, { nodeId: without.id }, { zone: 'outer' }])
      await expect(manager.tasks.create({ ...place, command, secrets })).rejects.toMatchObject({
        code: 'SECRET_WRONG_ZONE',
      })
    expect(manager.tasks.list().filter((task) => task.nodeId !== inside.id && task.secrets.length > 0)).toEqual([])
    expect(manager.secrets.list()).toMatchObject([{ name: 'any-key' }, { name: 'inner-key', zones: ['inner'] }])
  })

  it('a task that runs a command in a zone is not assigned to a Docker engine in that zone, because the engine would reject the task', async () => {
    const credentials = await joinCluster({
      ...{ addresses: [manager.address], token: await tokenFor('docker') },
      ...{ clock: systemClock, random: systemRandom, signal: AbortSignal.timeout(30_000) },
    })
    const plugins = [{ type: 'Network', name: 'bridge' }]
    probeAgent({ credentials, managers: [manager.address], description: { ...DESCRIPTION, plugins } })
    await until('the engine is ready', () =>
      manager.nodes.list().some(({ id, state }) => id === credentials.nodeId && state === 'ready'),
    )
    const task = { zone: 'docker', command: ['/bin/true'] }
    await expect(manager.tasks.create(task)).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    await using own = await joined('beside-docker', 'docker')
    expect(await manager.tasks.create(task)).toMatchObject({ nodeId: own.id })
  })

  it('a secret that is restricted to a zone and a service is refused to tasks of other zones or services', async () => {
    await using node = await joined('billing', 'inner')
    await manager.secrets.create({ name: 'card-key', value: 'card', zone: ['inner', 'core'], service: 'billing' })
    const task = { nodeId: node.id, command: ['/bin/true'], secrets: { key: 'card-key' } }
    for (const service of [{}, { service: 'shop' }])
      await expect(manager.tasks.create({ ...task, ...service })).rejects.toMatchObject({
        code: 'SECRET_WRONG_SERVICE',
      })
    const { id } = await manager.tasks.create({ ...task, service: 'billing' })
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete', service: 'billing' })
  })

  it('a node cannot get the tasks or secrets of a zone by setting its own labels', async () => {
    const credentials = await joinCluster({
      ...{ addresses: [manager.address], token: await tokenFor('outer') },
      ...{ clock: systemClock, random: systemRandom, signal: AbortSignal.timeout(30_000) },
    })
    const sets: AssignmentSet[] = []
    const stop = new AbortController()
    const running = (async () => {
      for await (const _event of runAgent({
        ...{ credentials, managers: [manager.address], clock: systemClock, random: systemRandom, signal: stop.signal },
        description: {
          ...{ hostname: 'inner', architecture: 'x64', os: 'linux', nanoCpus: 0, memoryBytes: 0, engineVersion: '' },
          ...{
            labels: { zone: 'inner', 'leastwise.zone': 'inner', 'leastwise.abilities': 'worker programs' },
            plugins: [],
            tls: null,
          },
        },
        worker: {
          applyAssignments: async (set) => {
            sets.push(set)
            await Promise.resolve()
          },
          taskStatuses: async function* ({ signal }) {
            await new Promise((_done, reject) => {
              signal.addEventListener('abort', reject)
            })
            yield []
          },
        },
        saveCredentials: async () => {
          await Promise.resolve()
        },
        saveManagers: async () => {
          await Promise.resolve()
        },
      }));
    })().catch(() => undefined)
    await until('it is ready', () =>
      manager.nodes.list().some(({ id, state }) => id === credentials.nodeId && state === 'ready'),
    )
    const command = ['/bin/true']
    await expect(manager.tasks.create({ zone: 'inner', command })).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    const secrets = { key: 'inner-key' }
    await expect(manager.tasks.create({ nodeId: credentials.nodeId, command, secrets })).rejects.toMatchObject({
      code: 'SECRET_WRONG_ZONE',
    })
    // An unlimited secret does arrive, which shows that the stream works.
    await manager.tasks.create({ nodeId: credentials.nodeId, command, secrets: { key: 'any-key' } })
    const values = (): readonly string[] =>
      sets.flatMap(({ changes }) =>
        changes.flatMap(({ action, item }) =>
          action === 'update' && item.kind === 'secret' ? [Buffer.from(item.secret.value).toString()] : [],
        ),
      )
    await until('the secret of all', () => values().length > 0)
    expect(values()).toEqual(['for all'])
    stop.abort()
    await running
  })

  it('the manager refuses an invalid zone name, and refuses a task that names both a zone and a node', async () => {
    const command = ['/bin/true']
    await expect(manager.tasks.create({ command, nodeId: 'x', zone: 'y' })).rejects.toMatchObject({ code: 'USAGE' })
    await expect(manager.tasks.create({ command, zone: 'Not A Zone' })).rejects.toMatchObject({
      code: 'ZONE_MALFORMED',
    })
    const secret = { name: 'odd', value: 'x', zone: '-' }
    await expect(manager.secrets.create(secret)).rejects.toMatchObject({ code: 'ZONE_MALFORMED' })
  })
})
