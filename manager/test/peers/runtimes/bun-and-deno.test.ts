import { once } from 'node:events'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { createSecureServer } from 'node:http2'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { secureContextOptions } from '@leastwise/mtls/tls/options/tls-options.ts'
import { openTunnel } from '@leastwise/swarm/node/internal'
import { parseClusterId } from 'leastwise/identity'
import { systemClock, systemRandom, type TlsIdentity } from 'leastwise/identity/node/parts'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import type { NodeCredentials } from 'leastwise/swarm'
import { joinCluster, openManagerLink } from 'leastwise/swarm/node'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testCluster } from '../../../../test/support/test-authority.ts'
import { listenForTest } from '../../cluster/support/proof-support.ts'
import { RUNTIME_PACKAGES, type Runtime, type RuntimeHost, startRuntimeHost } from '../support/runtime-host.ts'

const RUNTIMES: readonly Runtime[] = ['Node', 'Bun', 'Deno']
const PATIENT = { timeout: 60_000, interval: 200 }
const hosts = {} as Record<Runtime, RuntimeHost>
let lastName = 0

/** Opens a manager or an agent under a runtime, and returns functions that call it. */
async function open<Opened>(runtime: Runtime, step: `open${string}`, options: object = {}) {
  const name = `role-${++lastName}`
  const run = async <Result>(what: string, ...values: unknown[]) =>
    await hosts[runtime].run<Result>(what, name, ...values)
  const call = async <Result>(path: string, ...values: unknown[]) => await run<Result>('call', path, ...values)
  const opened = await run<Opened>(step, options)
  onTestFinished(async () => await call<void>('close'))
  const events = async () => await run<{ readonly event: string; readonly code?: string }[]>('events')
  return { opened, run, call, events }
}

async function openManager(runtime: Runtime, options: object = {}) {
  type Ways = Record<'address' | 'operatorAddress' | 'url', string> & { readonly streamTo: number }
  const { opened, ...manager } = await open<Ways>(runtime, 'openManager', options)
  const { token } = await manager.call<{ token: string }>('tokens.create', { role: 'worker', zone: 'edge', uses: 20 })
  return { ...manager, ...opened, token }
}

const portOf = (address: string): number => Number(address.split(':').at(-1))

const joinHere = async ({ address, token }: Record<'address' | 'token', string>): Promise<NodeCredentials> =>
  await joinCluster({
    addresses: [address],
    token,
    clock: systemClock,
    random: systemRandom,
    signal: AbortSignal.timeout(60_000),
  })

/** Returns a certificate with the names of a real node, from another root. */
const forge = async ({ clusterId, nodeId }: NodeCredentials, role: 'manager' | 'worker') =>
  await (await testCluster({ clusterId: parseClusterId(clusterId) })).issue({ nodeId, role })

/** A server that passes `passes` connections to the real manager, and answers all others with a false identity. */
async function startImpostor(identity: TlsIdentity, managerPort: number) {
  const state = { passes: Infinity, paths: [] as string[] }
  const server = createSecureServer(secureContextOptions(identity), (request, response) => {
    state.paths.push(request.url)
    response.writeHead(503).end()
  })
  const front = createServer((socket) => {
    socket.on('error', () => undefined)
    if (state.passes-- <= 0) server.emit('connection', socket)
    else socket.pipe(connect(managerPort, '127.0.0.1').on('error', () => socket.destroy())).pipe(socket)
  })
  return Object.assign(state, { port: await listenForTest(front) })
}

describePeer('Bun and Deno', lacksPackage(), () => {
  beforeAll(async () => {
    const project = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
    afterwards.push(() => rmSync(project, { recursive: true, force: true }))
    await installProject(project, RUNTIME_PACKAGES)
    for (const runtime of RUNTIMES) hosts[runtime] = startRuntimeHost(project, runtime)
  }, BUILD_LIMIT_MS)
  const afterwards: (() => void)[] = []
  afterAll(async () => {
    await Promise.all(Object.values(hosts).map(async (host) => await host.close()))
    for (const cleanUp of afterwards) cleanUp()
  })

  describe.each(['Bun', 'Deno'] as const)('under %s', (runtime) => {
    it.for(RUNTIMES)(
      'a manager gives an agent under %s a secret, accepts its proofs, rotates and evicts',
      async (other) => {
        const manager = await openManager(runtime)
        const { address, url, streamTo, token } = manager
        await manager.call('secrets.import', 'word=sesame', { grant: { zone: 'edge' } })
        const agents = []
        for (const way of [{ managers: [address] }, { managers: [url] }, { streamTo }])
          agents.push(await open<string>(other, 'openAgent', { token, ...way }))
        const target = new URL('/jobs', url).href
        const bundle = await manager.call('trustBundle')
        for (const word of ['sesame', 'heron']) {
          for (const agent of agents) {
            await expect.poll(async () => await agent.call('secrets.env'), PATIENT).toEqual({ word })
            expect(await agent.run('post', target, 'done')).toBe(`200 ${agent.opened} done`)
          }
          if (word === 'heron') break
          await manager.call('root.rotate')
          await manager.call('root.rotated')
          await manager.call('secrets.import', 'word=heron', { grant: { zone: 'edge' } })
        }
        expect(await manager.call('trustBundle')).not.toBe(bundle)
        for (const agent of agents) {
          const headers = await agent.call<Record<string, string>>('http.headers', { method: 'GET', url: target })
          await manager.call('nodes.evict', agent.opened)
          expect(await agent.call('closed')).toBe('evicted')
          expect((await fetch(target, { headers })).status).toBe(401)
        }
      },
    )

    it('a manager refuses a false node, a changed body and a repeated proof', async () => {
      const manager = await openManager(runtime)
      const real = await joinHere(manager)
      const { privateKey, certificateChain } = await forge(real, 'worker')
      const askTime = async (address: string, credentials: NodeCredentials) => {
        using link = openManagerLink(address, { kind: 'identity', credentials })
        return await link.dispatcher.heartbeat({ wantsTime: true }, { timeoutMs: 30_000 })
      }
      for (const address of [manager.address, manager.url]) {
        expect((await askTime(address, real)).timeMs).toBeGreaterThan(0)
        await expect(askTime(address, { ...real, privateKey, certificateChain })).rejects.toThrow()
      }
      const refusals = (await manager.events()).filter(({ event }) => event.endsWith('refused'))
      expect(refusals).toContainEqual(expect.objectContaining({ code: 'PEER_UNTRUSTED', from: '127.0.0.1' }))

      const [url, foreign] = [new URL('/jobs', manager.url).href, await openManager('Node')]
      expect(await foreign.run('post', url, 'done')).toBe('401 ')
      const prove = async () =>
        await manager.call<Record<string, string>>('http.headers', { method: 'POST', url, body: 'done' })
      const send = async (headers: Record<string, string>, body: string) =>
        (await fetch(url, { method: 'POST', headers, body })).status
      const headers = await prove()
      expect([await send(headers, 'done'), await send(headers, 'done')]).toEqual([200, 401])
      expect(await send(await prove(), 'gone')).toBe(401)
    })

    it('a manager serves an operator, and refuses a node as an operator', async () => {
      const manager = await openManager(runtime)
      const identity = join(tempDir(), 'operator.pem')
      const csr = await createIdentityFile(identity)
      appendFileSync(identity, (await manager.call<{ pem: string }>('operators.issue', { name: 'first', csr })).pem)
      const node = await joinHere(manager)
      const asNode = { ...node, trustBundle: new TextDecoder().decode(node.trustBundle) }
      const list = async (options: Parameters<typeof connectManager>[0]) => {
        await using client = await connectManager(options)
        return await client.nodes.list({ role: 'worker' })
      }
      for (const address of [manager.operatorAddress, manager.url]) {
        expect(await list({ address, identity })).toMatchObject([{ id: node.nodeId }])
        await expect(list({ address, identity: asNode })).rejects.toMatchObject({ code: 'PEER_SUBJECT_INVALID' })
      }
    })

    it('a manager limits strangers on each way, and keeps the connections of nodes', async () => {
      const manager = await openManager(runtime, { maxConnectionsPerAddress: 12 })
      const { address, url, streamTo, token } = manager
      const agents = []
      for (const way of [{ managers: [address] }, { managers: [url] }, { streamTo }])
        agents.push(await open<string>(runtime, 'openAgent', { token, ...way }))
      const dial = (port: number): Socket => connect(port, '127.0.0.1')
      const ways = [
        () => dial(portOf(address)),
        () => dial(streamTo),
        () => openTunnel(url, 'nodes'),
        () => dial(portOf(manager.operatorAddress)),
        () => openTunnel(url, 'operators'),
      ]
      const closing = async (stream: NodeJS.ReadableStream) =>
        await new Promise(
          (resolve) => void stream.on('error', resolve).on('end', resolve).on('close', resolve).resume(),
        )
      const silent = ways.map(async (way) => await closing(way()))
      const idle = ways.map(async (way) => await closing(connectTls({ socket: way(), rejectUnauthorized: false })))
      const unfinished = ways.map(async (way) => {
        const stream = way()
        stream.write(Buffer.from([22, 3, 1, 2, 0, 1]))
        await closing(stream)
      })
      const flooder = new WebSocket(url, 'leastwise.nodes.v1')
      await once(flooder, 'open')
      flooder.send(Buffer.alloc(1_000_000))
      await Promise.all([...silent, ...idle, ...unfinished, once(flooder, 'close')])

      const flood = Array.from({ length: 20 }, () =>
        dial(portOf(address))
          .on('error', () => undefined)
          .resume(),
      )
      await expect.poll(() => flood.filter(({ destroyed }) => destroyed).length, PATIENT).toBe(8)
      for (const socket of flood) socket.destroy()
      for (const agent of agents) expect((await agent.events()).map(({ event }) => event)).not.toContain('disconnected')
    })

    it.for(['a forged manager', 'a real worker'])(
      'an agent tells nothing to %s at the address of its manager',
      async (who) => {
        const manager = await openManager('Node')
        const worker = await joinHere(manager)
        const trustBundle = new TextDecoder().decode(worker.trustBundle)
        const identity = who === 'a real worker' ? { ...worker, trustBundle } : await forge(worker, 'manager')
        const impostor = await startImpostor(identity, portOf(manager.address))
        const ways = [{ managers: [`127.0.0.1:${impostor.port}`] }, { streamTo: impostor.port }]
        const agents = []
        for (const way of ways) {
          const options = { token: manager.token, ...way }
          // The first connection fetches the trust bundle. The second would carry the token.
          impostor.passes = 1
          await expect(open(runtime, 'openAgent', options)).rejects.toMatchObject({ code: 'MANAGER_UNTRUSTED' })
          impostor.passes = Infinity
          agents.push(await open(runtime, 'openAgent', options))
        }
        impostor.passes = 0
        await manager.call('close')
        for (const { events } of agents)
          await expect.poll(events, PATIENT).toContainEqual(expect.objectContaining({ code: 'MANAGER_UNTRUSTED' }))
        expect(impostor.paths.filter((path) => !path.endsWith('/GetRootCACertificate'))).toEqual([])
      },
    )

    it('agents use mutual TLS, and refuse a wrong role, a false node and an evicted node', async () => {
      const manager = await openManager('Node')
      const options = { token: manager.token, managers: [manager.address] }
      const [server, client] = [await open(runtime, 'openAgent', options), await open(runtime, 'openAgent', options)]
      const port = await server.run<number>('serveTls')
      expect(await client.run('callTls', port, 'worker')).toBe(client.opened)
      await expect(client.run('callTls', port, 'manager')).rejects.toThrow()
      await expect(manager.run('callTls', port, 'worker')).rejects.toThrow()
      const isServed = async (identity: Omit<TlsIdentity, 'trustBundle'>) =>
        await new Promise((resolve) => {
          const context = secureContextOptions({ ...identity, trustBundle: identity.certificateChain })
          const socket = connectTls({ ...context, port, host: '127.0.0.1', rejectUnauthorized: false })
          socket.on('error', () => undefined).on('close', () => resolve(false))
          socket.on('data', () => resolve(true)).write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n')
        })
      const real = await joinHere(manager)
      expect([await isServed(real), await isServed(await forge(real, 'worker'))]).toEqual([true, false])
      await manager.call('nodes.evict', real.nodeId)
      await expect.poll(async () => await isServed(real), PATIENT).toBe(false)
    })

    it('a dispatcher checks its server, or is refused with the cause', async () => {
      const manager = await openManager('Node')
      const agent = await open(runtime, 'openAgent', { token: manager.token, managers: [manager.address] })
      const port = await manager.run<number>('serveTls')
      const fetching = agent.run('fetchTls', port, 'manager')
      const outcome = await fetching.catch((error: unknown) => String(error))
      const isRefused = runtime === 'Bun'
      expect(outcome).toMatch(isRefused ? /Bun's own undici ignores a dispatcher/ : String(agent.opened))
      expect((await agent.run<string[]>('warnings')).includes('LEASTWISE_DISPATCHER')).toBe(!isRefused)
      await expect(agent.run('fetchTls', port, 'worker')).rejects.toThrow(isRefused ? /Bun/ : /fetch failed/)
    })

    it('a node gives a program its secret, and none of its own descriptors', async () => {
      const manager = await openManager('Node')
      const node = await open(runtime, 'openNode', { token: manager.token, managers: [manager.address] })
      await manager.call('secrets.create', { name: 'word', value: 'sesame' })
      // A subshell opens the pipe. Otherwise `ls` could find it among the program's descriptors.
      const script =
        'grep -q sesame "$LEASTWISE_SECRETS_DIR/word" && (! ls -l /proc/$$/fd | grep -vE "^total| [012] ->|null$") && exit 0'
      const task = { nodeId: node.opened, command: ['/bin/sh', '-c', script], secrets: { word: 'word' } }
      const { id } = await manager.call<{ id: string }>('tasks.create', task, { readyWithinMs: 30_000 })
      expect(await manager.call('tasks.ended', id)).toMatchObject({ state: 'complete' })
    })

    it('a server with the options of an identity shows its renewed certificate', async () => {
      const { opened: port, call } = await open<number>(runtime, 'openIdentity')
      const readSerial = async () => {
        const socket = connectTls({ port, host: '127.0.0.1', servername: 'swarm-manager', rejectUnauthorized: false })
        onTestFinished(() => void socket.destroy())
        await once(socket, 'secureConnect')
        return socket.getPeerCertificate().serialNumber
      }
      const first = await readSerial()
      await call('renewNow')
      expect(await readSerial()).not.toBe(first)
    })
  })
})
