import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer as createTcpServer } from 'node:net'
import { pipeline } from 'node:stream'
import { createServer } from 'node:tls'
import * as pureSwarm from '@leastwise/swarm/internal'
import * as nodeSwarm from '@leastwise/swarm/node/internal'
import { openManager } from 'leastwise'
import { systemClock as clock, peerOf, serverContextOptions } from 'leastwise/identity/node/parts'
import { expect } from 'vitest'
import { createPendingKey } from '../../../../blocks/mtls/src/key-file/next-key.ts'
import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import {
  newId,
  random,
  root,
  manager as serving,
  signal,
  trust,
  worker,
} from '../../../../test/mistakes/support/cluster.ts'
import { pass } from '../../../../test/mistakes/support/mistakes.ts'
import { listen } from '../../../../test/mistakes/support/network.ts'
import { port } from '../../../../test/mistakes/support/values.ts'
import { raw } from '../../../../test/mistakes/support/watch.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { parseManagerAddress } from '../../../packages/swarm/src/client/address.ts'
import { createCallQueues } from '../../../packages/swarm/src/node/server/call-queues.ts'
import { DESCRIPTION } from '../../support/swarm-probe.ts'

const SWARM = { ...pureSwarm, ...nodeSwarm }
const trustBundle = Buffer.from(root.pem)
const asWorker = { kind: 'identity', credentials: { ...worker.peer, ...worker.tls, trustBundle } } as const
const idle: pureSwarm.Worker = port({
  applyAssignments: async () => undefined,
  taskStatuses: async function* (options) {
    yield []
    await clock.sleep(3_600_000, options)
  },
})

entry(
  'an agent of the node protocol',
  async ({ watch, canary, fails, log, runsAs }) => {
    const swarm = watch(SWARM)
    await using manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    // Behind a proxy, the agent learns another address, and saves it.
    const proxy = createTcpServer((socket) =>
      pipeline(socket, connect(parseManagerAddress(manager.address)), socket, pass),
    )
    const [managers, ports] = [[`127.0.0.1:${await listen(proxy)}`] as const, { clock, random, signal }]
    await fails(() =>
      swarm.joinCluster({ addresses: managers, token, byRule: { rule: 'none', jwt: async () => 'a.b.c' }, ...ports }),
    )
    const credentials = await swarm.joinCluster({
      addresses: managers,
      token,
      pendingKey: await createPendingKey(),
      ...ports,
    })
    const save = async () => runsAs()
    const options = { credentials, managers, description: DESCRIPTION, worker: idle, ...ports }
    let renewals = 0
    for await (const event of raw(swarm.runAgent({ ...options, saveCredentials: save, saveManagers: save }))) {
      // In a list, the event is printed as a whole.
      log('event', [event])
      if (event.type === 'renewal-failed') expect.unreachable(event.code)
      if (event.type === 'renewed') {
        expect(event.credentials.privateKey).toContain(0x30)
        expect(Object.keys(event)).not.toContain('credentials')
        canary(event.credentials.privateKey).fill(0)
        if (++renewals === 2) break
      }
      if (event.type === 'session' || event.type === 'renewed') await manager.nodes.renew(credentials.nodeId)
    }
  },
  { logged: { 'runAgent 0.saveCredentials 0': 'asked' } },
)

entry(
  'servers of the node protocol, whose host changes a peer',
  async ({ watch }) => {
    const [swarm, evicted] = [watch(SWARM), new Set<string>()]
    const authorize = ({ nodeId }: { nodeId: string }): void => {
      expect(evicted).not.toContain(nodeId)
    }
    const sessions = port(pureSwarm.createSessionRegistry({ random }))
    const routes = swarm.createSwarmRoutes(port({ trustBundle: () => trustBundle }) as never, {
      clock,
      sessions,
      authorize,
    })
    const options: nodeSwarm.SwarmServerOptions = {
      routes: port(raw(routes)),
      authorize,
      identify: (socket) => port(peerOf(socket, trust)!),
    }
    const [remote, local] = [swarm.createSwarmServer(options), swarm.createLocalSwarmServer('local', options)]
    const create = () => {
      const server = createServer({ ...serverContextOptions(serving.tls), ...raw(remote).serverOptions })
      remote.attach(server)
      return server
    }
    const http = createHttpServer()
    const url = `http://127.0.0.1:${await listen(http)}/nodes`
    const tunnels = await swarm.createTunnelServer({ url })
    tunnels.serve('nodes', create())
    tunnels.attach(http)
    await once(swarm.openTunnel(url, 'operators', { headers: { tenant: 'shop' } }).on('error', pass), 'error')
    using direct = swarm.openManagerLink(`127.0.0.1:${await listen(create())}`, asWorker)
    using tunnelled = swarm.openManagerLink(url, asWorker, { headers: { tenant: 'shop' } })
    using inProcess = local.openLink(asWorker)
    for (const link of [direct, tunnelled, inProcess]) await raw(link).ca.getRootCACertificate({})

    for (const { peer } of [...remote.sessions(), ...local.sessions()]) Object.assign(peer!, { nodeId: newId() })
    for (const session of raw(local).sessions()) Object.assign(session, { peer: null })
    evicted.add(worker.peer.nodeId)
    expect([...raw(remote).recheck(), ...raw(local).recheck()]).toHaveLength(3)
    for (const one of [tunnels, remote, local]) await one.close({ graceMs: 0 })
  },
  { reused: { '* *.routes 0, * *.authorize 0': 'hostsOwn', 'createSwarmRoutes 1': 'live' } },
)

entry('calls that arrive on several connections in one turn', async ({ together, runsAs }) => {
  const enqueue = createCallQueues()
  await together(
    async (user) =>
      await new Promise<void>((begun) =>
        enqueue(user, () => {
          runsAs()
          begun()
        }),
      ),
  )
})

entry('reports about secrets', async ({ watch }) => {
  const queue = watch(SWARM).createSecretReportQueue()
  queue.add([{ taskId: 'task', secretId: 'db', version: 1, state: 'held', at: 0, reason: '' }])
  queue.giveBack(await queue.take({ signal }))
  return await queue.take({ signal })
})
