// The manager and its agents: in a testbed, or on loopback for a scenario that needs their files.
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { type Agent, type AgentOptions, openAgent } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { createTasks, eventually, LIFETIME_MS, type Needs, type Side, TEMPORARY, type Worker } from './side.ts'

type Manager = Awaited<ReturnType<typeof openManager>>

const ORIGIN = 'https://worker.example'
const ENDED_STATES = ['complete', 'failed', 'rejected', 'remove', 'shutdown', 'orphaned']
const agents = new WeakMap<Worker, Agent>()

interface Cluster extends Pick<Side, 'tick'> {
  readonly manager: () => Manager
  readonly disconnect: (agent: Agent) => void
  readonly openAgent: (options: AgentOptions) => Promise<Agent>
}

async function startWorker(cluster: Cluster, options: AgentOptions): Promise<Worker> {
  const [tasks, events] = [createTasks(), [] as string[]]
  const seen: { agent?: Agent; end?: string; error?: Error } = {}
  const fail = (error: Error): void => void (seen.error = error)
  cluster
    .openAgent({ ...options, origin: ORIGIN, onEvent: ({ event }) => void events.push(event) })
    .then(async (opened) => {
      seen.agent = opened
      opened.run(async (task, { signal }) => await tasks.run(() => String(task.secret('value')), signal))
      seen.end = await opened.closed
    })
    .catch(fail)
  const isReady = (): boolean =>
    cluster
      .manager()
      .nodes.list()
      .some(({ id, state }) => id === seen.agent?.id && state === 'ready')
  await eventually(cluster, 'the session of the agent', () => {
    if (seen.error !== undefined) throw seen.error
    if (seen.end === 'evicted') throw Object.assign(new Error('the agent has ended'), { code: 'NODE_EVICTED' })
    if (cluster.manager().nodes.waiting().length > 0)
      throw Object.assign(new Error('the agent waits'), { code: 'AWAITS_APPROVAL' })
    return isReady()
  })
  const agent = seen.agent!
  const worker: Worker = {
    id: () => agent.id,
    values: tasks.values,
    isEvicted: () => seen.end === 'evicted',
    renew: async () => {
      events.length = 0
      await cluster.manager().nodes.renew(agent.id)
      await eventually(cluster, 'the renewal', () => events.includes('renewed'))
    },
    accepts: async (caller) => {
      const sent = { method: 'GET', url: `${ORIGIN}/` }
      const request = new Request(sent.url, { headers: await agents.get(caller)!.http.headers(sent) })
      const peer = await agent.http.peerOf(request).catch(() => null)
      return peer?.nodeId === caller.id()
    },
    steal: () => cluster.disconnect(agent),
    stop: async () => {
      await agent.close()
      await eventually(cluster, 'the end of the session', () => !isReady())
    },
  }
  agents.set(worker, agent)
  return worker
}

export async function openManagerSide({ files }: Needs): Promise<Side> {
  const [bed, home, unlockKey, over] = [createTestbed(), tempDir(), createUnlockKey(), new AbortController()]
  const calls = files ? { openManager, openAgent } : bed
  const directory = join(home, 'server')
  const events: Side['events'][number][] = []
  const onEvent = (event: Side['events'][number]): void => void events.push(event)
  let manager: Manager = await calls.openManager({ directory, unlockKey, onEvent, listen: '127.0.0.1:0' })
  const { address, clusterId } = manager
  await manager.settings.update({ nodeCertificateLifetimeMs: LIFETIME_MS })
  // The shorter lifetime makes the manager renew. That must not happen in the middle of a scenario.
  await manager.nodes.renew(manager.id)
  const openings: Promise<Agent>[] = []
  const cluster: Cluster = {
    manager: () => manager,
    disconnect: bed.disconnect,
    tick: async () => await bed.advance(500),
    openAgent: async (options) => {
      const opening = calls.openAgent({ ...options, signal: over.signal })
      openings.push(opening)
      return await opening
    },
  }
  return {
    home,
    unlockKey,
    events,
    open: async (key = unlockKey) => {
      manager = await calls.openManager({ directory, unlockKey: key, clusterId, onEvent, listen: address })
    },
    stop: async () => await manager.close(),
    backUp: async () => await bed.backUp(directory),

    createToken: async (terms) => {
      const removal = terms?.zone === TEMPORARY.zone ? { removeAfterMs: TEMPORARY.ms } : {}
      return await manager.tokens.create({ role: 'worker', ...terms, ...removal })
    },
    revokeToken: async (id) => await manager.tokens.revoke(id),
    usesOf: (id) => manager.tokens.list().find((token) => token.id === id)?.uses,
    start: async (machine, token) =>
      await startWorker(cluster, {
        directory: join(home, machine),
        managers: [address],
        ...(token === undefined ? {} : { token }),
      }),
    workers: async () =>
      await Promise.resolve(
        manager.nodes
          .list()
          .filter(({ role }) => role === 'worker')
          .map(({ id, zone, notAfter, tokenId }) => ({ id, zone: zone ?? null, expiresAt: notAfter, tokenId })),
      ),
    evict: async (id) => await manager.nodes.evict(id),
    rotateRoot: async () => await manager.root.rotate(),
    isRotating: () => !['finishing', 'idle'].includes(manager.root.status().phase),
    trustBundle: () => manager.trustBundle,

    create: async (name, value, zone) =>
      await manager.secrets.create({ name, value, ...(zone === undefined ? {} : { zone }) }),
    update: async (name, value) => await manager.secrets.update(name, value),
    remove: async (name) => await manager.secrets.remove(name),
    assign: async (worker, name) =>
      (await manager.tasks.create({ nodeId: worker.id(), spec: {}, secrets: { value: name } })).id,
    release: async (taskId) => await manager.tasks.remove(taskId),
    hasEnded: async (taskId) => await Promise.resolve(ENDED_STATES.includes(manager.tasks.inspect(taskId).state)),

    pass: bed.advance,
    tick: cluster.tick,
    [Symbol.asyncDispose]: async () => {
      over.abort()
      await Promise.allSettled(openings.map(async (opening) => await (await opening).close()))
      await manager.close()
      await bed.close()
    },
  }
}
