// The server or the worker of the area `leaks`, in a process of its own. Its parent calls the functions of `calls`.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { EventEmitter, once } from 'node:events'
import { readdirSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { type Agent, createServer, get } from 'node:https'
import type { AddressInfo, Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type SecureContext } from 'node:tls'
import { createKeys } from '@leastwise/bench/mtls/client'
import { POLL_MS } from '@leastwise/bench/mtls/side'
import { createUnlockKey, type Manager, openManager, openNode } from 'leastwise'
import { createManualClock, memoryStore, type OpenIdentity, openCa, openIdentity } from 'leastwise/identity/node'
import { type OpenSecrets, openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

const [directory = '', addon = ''] = process.argv.slice(2)
const [host, unlockKey, events] = ['127.0.0.1', createUnlockKey(), new EventEmitter()]
const STRANGER = { nodeId: 'w'.repeat(25), role: 'worker' } as const
const key = (await createKeys(1))[0]!
const malloc = { exports: {} as { readonly used: () => number } }
process.dlopen(malloc, addon)

let ca: Awaited<ReturnType<typeof openCa>>
let secrets: OpenSecrets
let me: OpenIdentity
let node: Awaited<ReturnType<typeof openNode>> | undefined
let manager: Manager
let agent: Agent
let secureContext: SecureContext | undefined
let count = 0

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, host), 'listening')
  return (server.address() as AddressInfo).port
}

/** With this clock, the wait of a poll lasts until `endWait`. */
const manualClock = createManualClock()
const pollClock: Pick<typeof manualClock, 'now' | 'sleep'> = {
  now: manualClock.now,
  sleep: async (ms, options) => {
    if (ms === POLL_MS) events.emit('poll-waits')
    await manualClock.sleep(ms, options)
  },
}

const blockCalls = {
  serve: async ({ hasManualPolls, ...options }: { readonly lifetimeMs?: number; readonly hasManualPolls?: true }) => {
    const shared = { directory, unlockKey, onEvent: ({ event }: { readonly event: string }) => events.emit(event) }
    ca = await openCa({ ...shared, ...options })
    const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
    secrets = await openSecrets({ ...shared, ca, ...(hasManualPolls && { clock: pollClock }) })
    me = await openIdentity({ ...shared, ca })
    await secrets.put('db', 'value', { zones: ['pay'] })
    const server = me.serveHttps(
      { tokens, secrets },
      (request, response) => void secrets.read(me.peerOf(request), 'db').then((value) => response.end(value)),
    )
    return { port: await listen(server), token: (await tokens.create({ role: 'worker', zone: 'pay' })).token }
  },
  serveOwn: async () =>
    await listen(createServer(me.serverOptions(), (request, response) => response.end(me.peerOf(request).nodeId))),
  signAndEvict: async (csr: string) => {
    const certificate = await ca.sign(csr, STRANGER)
    await ca.evict(STRANGER.nodeId)
    return [certificate, ca.trustBundle] as const
  },
  grant: async (nodeId: string) => {
    const taskId = `task-${(count += 1)}`
    await Promise.all([once(events, 'task-ended'), secrets.grant({ taskId, nodeId, files: { key: 'db' } })])
  },
  startService: async (nodeId: string) => {
    const grant = { taskId: 'service', nodeId, files: { key: 'db' } }
    await Promise.all([once(events, 'secrets-received'), secrets.grant(grant)])
  },
  /** Returns how many requests the worker has sent before the next wait began. After a heartbeat, that is none. */
  endWait: async () => {
    let requestCount = 0
    const countRequest = (): void => void (requestCount += 1)
    subscribe('http.server.request.start', countRequest)
    await Promise.all([once(events, 'poll-waits'), manualClock.advance(POLL_MS)])
    unsubscribe('http.server.request.start', countRequest)
    return requestCount
  },
  join: async (port: number, token: string) => {
    me = await openIdentity({ directory, url: `https://${host}:${port}`, token })
    ;({ agent } = me.clientOptions())
    return me.nodeId
  },
  receive: () => void receiveSecrets({ identity: me, run: () => undefined }),
  keepTasks: () => {
    void receiveSecrets({
      identity: me,
      run: async ({ signal }) => {
        await once(signal, 'abort')
      },
    })
  },
  renew: async () => {
    const before = me.certificate
    // A node may have only 16 certificates that are not half over.
    await sleep(400)
    await me.renewNow()
    if (me.certificate === before) throw new Error('the certificate was not renewed')
  },
}

const managerCalls = {
  manage: async (port: number, operatorPort: number) => {
    manager = await openManager({ directory, listen: `${host}:${port}`, operatorListen: `${host}:${operatorPort}` })
    await manager.secrets.create({ name: 'db', value: 'value' })
    return (await manager.tokens.create({ role: 'worker', zone: 'pay', uses: 2 })).token
  },
  openNode: async (port: number, token: string) => {
    await node?.close()
    node = await openNode({ directory: `${directory}-node`, managers: [`${host}:${port}`], token })
    node.run(() => ({ exitCode: 0 }))
    agent = node.tls.agent({ zone: 'pay' })
    return node.id
  },
  servePeers: async () => {
    const server = createServer(node!.tls.serverOptions(), (_request, response) => response.end())
    node!.tls.serve(server, { admit: (peer) => peer !== null })
    return await listen(server)
  },
  runTask: async (nodeId: string) => {
    const { id } = await manager.tasks.create({ nodeId, spec: {}, secrets: { key: 'db' } })
    const { state, message } = await manager.tasks.ended(id)
    if (state !== 'complete') throw new Error(message)
    await manager.tasks.remove(id)
  },
}

const calls = {
  ...blockCalls,
  ...managerCalls,
  request: async (port: number, connection: 'close' | 'keep-alive') => {
    const request = get({ host, port, agent, headers: { connection } })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`the status is ${response.statusCode}`)
    await text(response)
  },
  csr: () => key.csr,
  /** Sets the certificate of `knock`. The client sends its root too. */
  present: (certificate: string, trustBundle: string) => {
    secureContext = key.contextWith(certificate, trustBundle)
  },
  presentForeign: async () => {
    await using other = await openCa({ store: memoryStore(), unlockKey })
    secureContext = key.contextWith(await other.sign(key.csr, STRANGER), other.trustBundle)
  },
  /** Makes a handshake, and a request that the server refuses. */
  knock: async (port: number, protocol: 'h2' | 'http/1.1') => {
    const tls = { secureContext, servername: 'swarm-manager', ALPNProtocols: [protocol], rejectUnauthorized: false }
    const socket = connect({ host, port, ...tls })
    await once(socket, 'secureConnect')
    socket.on('error', () => undefined).on('data', () => socket.destroy())
    await new Promise((resolve) => {
      socket.on('close', resolve).write('GET / HTTP/1.1\r\nhost: server\r\n\r\n')
    })
  },
  measure: async () => {
    // The first collection only schedules the release of native objects.
    for (let left = 2; left > 0; left -= 1) {
      await sleep(30)
      globalThis.gc!()
    }
    const [native, heap] = [malloc.exports.used(), process.memoryUsage().heapUsed]
    return { native, heap, descriptors: readdirSync('/proc/self/fd').length }
  },
}
export type PartyCalls = typeof calls

process.on('message', ([name, given]: [keyof PartyCalls, unknown[]]) => {
  void Promise.resolve<unknown>(Reflect.apply(calls[name], null, given)).then((result) => process.send!([result]))
})
process.on('disconnect', () => process.exit())
process.send!([])
