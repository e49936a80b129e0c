import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as grpc from '@grpc/grpc-js'
import { type NodeEvent, openManager, openNode } from 'leastwise'
import { openAgent, openDialedAgent } from 'leastwise/agent'
import { directorySource, systemTrust } from 'leastwise/trust/node'
import type { Socket } from 'socket.io'
import { io } from 'socket.io-client'
import { afterAll, expect } from 'vitest'
import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import { signal } from '../../../../test/mistakes/support/cluster.ts'
import { askEcho, createEcho } from '../../../../test/mistakes/support/echo.ts'
import { currentUser, SECRET } from '../../../../test/mistakes/support/entry.ts'
import { isServed, listen } from '../../../../test/mistakes/support/network.ts'
import { port } from '../../../../test/mistakes/support/values.ts'
import { raw } from '../../../../test/mistakes/support/watch.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { startSocketServer } from '../../agent/support/dialed-machine.ts'

const AGENT = { openAgent, openDialedAgent, openNode }
const labels = { team: 'shop' }
const home = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
const shared = await openManager({
  directory: home,
  listen: '127.0.0.1:0',
  trustDomain: 'shop.test',
  networkKeys: true,
})
afterAll(async () => {
  await shared.close()
  rmSync(home, { recursive: true })
})
await shared.secrets.create({ name: 'db', value: SECRET })
await shared.secrets.grant('db', { zone: 'web' })
const { token } = await shared.tokens.create({ role: 'worker', zone: 'web', labels, uses: 1000 })
const joining = () => ({ directory: tempDir(), managers: [shared.address], token })
const PATIENT = { timeout: 30_000, interval: 5 }
port(grpc)

entry(
  'what an agent reads',
  async ({ watch, together, runsAs }) => {
    const [grant, events] = [{ service: 'api', zone: 'web' }, new Set<string>()]
    await shared.identities.grant(grant)
    const onEvent = ({ event }: NodeEvent): void => {
      runsAs()
      events.add(event)
    }
    await using agent = await watch(AGENT).openAgent({ ...joining(), onEvent })
    await together(async () => {
      await agent.secrets.get('db', { signal })
      await agent.secrets.env({ signal })
      await agent.identityBundle()
      const identity = await agent.identity('api')
      for (const values of [agent.networkKeys({ signal }), identity.watch({ signal })]) {
        await values.next()
        await values.return()
      }
    })
    const own = await raw(agent).identity('api')
    const fromWatch = async () => (await own.watch().next()).value!.bundle
    for (const read of [raw(agent).identityBundle, async () => own.bundle, fromWatch]) {
      const bundle = await read()
      expect(bundle).toBe(own.bundle)
      bundle.jwks.keys.length = 0
      expect(own.bundle.jwks.keys).not.toEqual([])
    }
    await shared.identities.revoke(grant)
    await expect.poll(() => events, PATIENT).toContain('identity-delayed')
  },
  {
    reused: { 'openAgent.identityBundle result, openAgent.identity.watch.next result.value.bundle': 'lent' },
    logged: { 'openAgent.secrets.* result, openAgent.identity.watch.next result.value.key': 'asked' },
  },
)

entry('tasks that wait for their function', async ({ watch, together, runsAs }) => {
  const manager = watch(shared, 'manager')
  const events: string[] = []
  await using node = await watch(AGENT).openNode({ ...joining(), onEvent: ({ event }) => events.push(event) })
  const { id } = await manager.tasks.create(
    { nodeId: node.id, spec: { to: ['ada'] }, secrets: { db: 'db' } },
    { readyWithinMs: 30_000 },
  )
  await expect.poll(() => events, PATIENT).toContain('handler-missing')
  await together((_, at) => at === 0 && node.run(() => runsAs()))
  await manager.tasks.ended(id, { signal })
  manager.tasks.inspect(id)
})

entry('the services of a manager', async ({ watch, log, together, runsAs }) => {
  const { tls, http } = watch(shared, 'manager')
  await using agent = await watch(AGENT).openAgent(joining())
  const admit = (): boolean => {
    // The manager was opened outside any context.
    if (currentUser.getStore() !== undefined) runsAs()
    return true
  }
  const server = createServer(raw(tls.serverOptions()))
  tls.serve(server, { admit })
  const served = isServed(await listen(server), { agent: agent.tls.agent({ role: 'manager' }) })
  const [request, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
  log('request', request)
  expect(raw(tls).peerOf(request)).toBe(raw(tls).peerOf(request))
  Object.assign(tls.peerOf(request)!, { role: 'manager' })
  expect(tls.peerOf(request)).toMatchObject({ role: 'worker', labels })
  await together(async (user) => await shared.nodes.label(agent.id, { set: { user } }))
  response.end()
  await served

  const listener = tls.serveGrpc(grpc, createEcho(), { admit })
  await listen(listener)
  await once(listener.close(), 'close')
  const channel = agent.tls.grpcChannel(grpc, { target: `127.0.0.1:${await listen(listener)}`, role: 'manager' })
  await askEcho(raw(channel))
  channel.close()

  const plain = createHttpServer()
  const [origin, body] = [`http://127.0.0.1:${await listen(plain)}`, Buffer.from('a body')]
  const sent = agent.http.fetch(origin, { method: 'POST', body }).catch(String)
  const [signed, answer] = (await once(plain, 'request')) as [IncomingMessage, ServerResponse]
  expect(await http.peerOf(signed, { origin, body })).not.toBeNull()
  const renamed = Object.assign((await shared.http.peerOf(signed, { origin, body }))!, { nodeId: shared.id })
  expect(renamed.labels).toMatchObject(labels)
  answer.end()
  expect(await sent).toBeInstanceOf(Response)
})

entry('an agent that the manager dials', async ({ watch, together, runsAs }) => {
  await using dialed = await watch(AGENT).openDialedAgent({ directory: tempDir(), onEvent: () => runsAs() })
  const { server, url } = await startSocketServer()
  const client = io(url, { transports: ['websocket'], forceNew: true, reconnection: false })
  shared.acceptSocket(client, { labels })
  const socket = await new Promise<Socket>((resolve) => void server.once('connection', resolve))
  await together(async (_, at) => at === 0 && (await dialed.join(socket, token)))
  Object.assign((await dialed.managerOf(socket))!, { role: 'changed' })
  expect(await dialed.managerOf(socket)).toMatchObject({ role: 'manager' })
  client.close()
})

entry('an agent whose signed metadata is missing', async ({ watch, fails }) => {
  const parts = systemTrust({ file: join(tempDir(), 'seen'), source: port(directorySource(tempDir())) })
  const trust = { ...parts, keys: port(parts.keys), root: Buffer.from('{}'), zone: 'web' }
  await fails(() => watch(AGENT).openAgent({ ...joining(), trust }))
})
