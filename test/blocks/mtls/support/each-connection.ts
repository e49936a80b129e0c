// A client checks its server only in a full handshake, and Node and its libraries avoid handshakes where they can. These
// tests try each such shortcut on each way in which we hand out TLS options or agents: a kept connection, a resumed
// session and a proxy. They are the columns of a table, and the SDK and the manager each have their rows.

import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { createSecureServer } from 'node:http2'
import { Agent, createServer } from 'node:https'
import type { Socket } from 'node:net'
import { checkServerIdentity as checkHostName, connect, type SecureContextOptions, type Server } from 'node:tls'
import { describe, expect, it, vi } from 'vitest'
import { WebSocketServer } from 'ws'
import { encodeText } from '../../../../packages/identity/src/der/writer.ts'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../support/forward-proxy.ts'
import { until } from '../../../support/until.ts'
import { serverIdentity } from './server-identity.ts'
import { type Client, HOST, type ServerCheck, withSocket } from './tls-clients.ts'

/** A client, and the server that it trusts. */
export interface Parties {
  readonly server: Pick<SecureContextOptions, 'cert' | 'key'>
  readonly client: Client
  /** A client of the same kind and identity that wants another server, such as one of another zone. */
  readonly wantsAnother?: Client
  /** Evicts the server, and resolves when the client knows. It is missing for a client that gets no evictions. */
  readonly evict?: () => Promise<void>
}

/** One way to get TLS options or an agent, and what we promise of it. */
export interface Way {
  readonly name: string
  readonly open: () => Promise<Parties>
  /** Whether a connection serves further requests, and whether it still does so if the client learns of an eviction. */
  readonly keeps: 'no connection' | 'until an eviction' | 'beyond an eviction'
  /** Whether the application can add a `checkServerIdentity` to our checks. */
  readonly takesCheck?: true
  /** What becomes of a library that copies the options into its own tunnel. It is missing if there are none to copy. */
  readonly copy?: 'fails' | 'keeps the checks'
  /** Whether the client follows `https_proxy` by itself. */
  readonly usesProxy?: true
  /** Whether the client resumes sessions. The manual states this limit for each such row. */
  readonly resumes?: true
}

/** Newer releases of Node keep no connection whose request has the option `checkServerIdentity`. */
export const NODE_KEEPS_CHECKED_REQUESTS = !Object.hasOwn(Agent.prototype, 'keepSocketAlive')

const ANSWERED = 'answered'
const EVICTED = 'the peer was removed from the cluster'
const EMPTY_GRPC_MESSAGE = Buffer.alloc(5)

/** Starts a server that ignores our rules: it gives session tickets, keeps its connections, and answers everybody. */
async function startServer({ key, cert }: Parties['server'], protocol?: 'h2') {
  const seen = { requests: 0, handshakes: 0, resumed: 0 }
  const sockets: Socket[] = []
  const serveHttp2 = (): Server =>
    createSecureServer({ key, cert }, (_request, response) => {
      seen.requests += 1
      response.setHeader('content-type', 'application/grpc')
      response.addTrailers({ 'grpc-status': '0' })
      response.end(EMPTY_GRPC_MESSAGE)
    })
  const serveHttp1 = (): Server => {
    const https = createServer({ key, cert, keepAliveTimeout: 600_000 }, (_request, response) => {
      seen.requests += 1
      response.end()
    })
    new WebSocketServer({ server: https }).on('connection', (socket) => {
      seen.requests += 1
      socket.on('error', () => undefined)
    })
    return https
  }
  const server = protocol === 'h2' ? serveHttp2() : serveHttp1()
  server.on('connection', (socket: Socket) => sockets.push(socket))
  server.on('secureConnection', (socket) => {
    seen.handshakes += 1
    if (socket.isSessionReused()) seen.resumed += 1
  })
  // A client forgets its session after a reset, so the connections end in order.
  const hangUp = async (): Promise<void> => {
    for (const socket of sockets) socket.end()
    await until('the end of the connections', () => sockets.every(({ closed }) => closed))
  }
  return { seen, hangUp, port: Number((await listenForTest(server)).split(':')[1]) }
}

/** Returns `ANSWERED`, or the messages of the error and its cause. */
async function outcomeOf(client: Client, port: number, checkServerIdentity?: ServerCheck): Promise<string> {
  try {
    await client.send(port, checkServerIdentity === undefined ? {} : { checkServerIdentity })
    // A connection returns to its pool a moment after the response.
    await new Promise(setImmediate)
    return ANSWERED
  } catch (error) {
    return `${String(error)} ${String((error as Error).cause)}`
  }
}

/** Whether a client knows of the eviction of a server. */
export async function isRefusedAsEvicted(server: Parties['server'], client: Client): Promise<boolean> {
  const { port } = await startServer(server, client.protocol)
  return (await outcomeOf(client, port)).includes(EVICTED)
}

/** Opens both sides of a row, and lets the client have its first answer. */
async function begin({ open }: Way) {
  const parties = await open()
  const server = await startServer(parties.server, parties.client.protocol)
  const call = async (check?: ServerCheck): Promise<string> => await outcomeOf(parties.client, server.port, check)
  expect(await call()).toBe(ANSWERED)
  return { ...parties, ...server, call }
}

/** Starts a server that has a certificate for `name` from a CA of the system, as a proxy that inspects TLS has. */
async function startImpostor(name: string, protocol?: 'h2') {
  const identity = await serverIdentity(encodeText(0x82, name))
  return { ...(await startServer(identity, protocol)), systemRoots: identity.root.pem }
}

/** Does what axios does behind a proxy: it leaves the agent out, and gives its options to a tunnel of its own. */
async function callThroughTunnel(options: object, port: number, systemRoots: string): Promise<string> {
  const proxy = await startForwardProxy()
  const opening = httpRequest(`http://${proxy.host}`, { method: 'CONNECT', path: `${HOST}:${port}`, agent: false })
  const [, socket] = (await once(opening.end(), 'connect')) as [unknown, Socket]
  const tunnel = withSocket(() => connect({ ca: systemRoots, host: 'localhost', ...options, path: undefined, socket }))
  return await outcomeOf(tunnel, port)
}

async function tryKeptConnection(way: Way): Promise<void> {
  const { call, seen, port, wantsAnother, evict } = await begin(way)
  expect([await call(), await call()]).toEqual([ANSWERED, ANSWERED])
  expect(seen.handshakes).toBe(way.keeps === 'no connection' ? 3 : 1)

  if (wantsAnother !== undefined)
    expect(await outcomeOf(wantsAnother, port)).toMatch(/not in the zone|not the node|another server/)
  expect(seen.requests).toBe(3)

  if (evict === undefined) return
  await evict()
  const isStillUsed = way.keeps === 'beyond an eviction'
  expect((await call()) === ANSWERED).toBe(isStillUsed)
  expect(seen.requests).toBe(isStillUsed ? 4 : 3)
}

async function tryResumedSession(way: Way): Promise<void> {
  const { call, seen, hangUp, evict } = await begin(way)
  await hangUp()
  // A call fails if its client has not yet noticed the end of the connection.
  await expect.poll(async () => await call()).toBe(ANSWERED)
  expect(seen).toEqual({ requests: 2, handshakes: 2, resumed: way.resumes ? 1 : 0 })

  if (evict === undefined) return
  await evict()
  await hangUp()
  await expect.poll(async () => await call()).toMatch(EVICTED)
  expect(seen.requests).toBe(2)
}

async function tryProxyVariables(way: Way): Promise<void> {
  const { server, client } = await way.open()
  const proxy = await startForwardProxy()
  setProxyVariables({ https_proxy: `http://${proxy.host}` })
  const honest = await startServer(server, client.protocol)
  expect(await outcomeOf(client, honest.port)).toBe(ANSWERED)
  expect(proxy.requests).toHaveLength(way.usesProxy ? 1 : 0)

  const impostor = await startImpostor('swarm-manager', client.protocol)
  expect(await outcomeOf(client, impostor.port)).toMatch(/certificate/)
  expect(impostor.seen.requests).toBe(0)
}

async function tryCopiedOptions(way: Way): Promise<void> {
  const { client, wantsAnother, port, seen } = await begin(way)
  const options: { readonly servername?: string } = client.copiedOptions?.() ?? {}
  const { systemRoots, ...impostor } = await startImpostor(options.servername ?? 'localhost')
  expect(await callThroughTunnel(options, impostor.port, systemRoots)).toMatch(/certificate/)
  expect(impostor.seen.requests).toBe(0)
  // The impostor is good enough for a client without our options.
  expect(await callThroughTunnel({}, impostor.port, systemRoots)).toBe(ANSWERED)

  const otherOptions = wantsAnother?.copiedOptions?.()
  if (otherOptions !== undefined) expect(await callThroughTunnel(otherOptions, port, systemRoots)).not.toBe(ANSWERED)
  expect(seen.requests).toBe(1)
  expect((await callThroughTunnel(options, port, systemRoots)) === ANSWERED).toBe(way.copy === 'keeps the checks')
}

const throwing = (thrown: unknown) => (): never => {
  throw thrown
}

const REFUSING_CHECKS: readonly (readonly [() => unknown, RegExp])[] = [
  [() => new Error('not pinned'), /not pinned/],
  [throwing(new Error('not pinned')), /not pinned/],
  [throwing(undefined), /not an Error was thrown/],
  [() => true, /neither undefined nor an error/],
  [() => false, /neither undefined nor an error/],
  [() => '', /neither undefined nor an error/],
  [async () => await Promise.reject(new Error('not pinned')), /neither undefined nor an error/],
]

async function tryOwnCheck(way: Way): Promise<void> {
  const { call, seen, port, wantsAnother, evict } = await begin(way)
  for (const [check, refusal] of REFUSING_CHECKS) expect(await call(check as ServerCheck)).toMatch(refusal)
  expect(seen.requests).toBe(1)

  // The usual pin begins with Node's check of the name.
  const pin = vi.fn<ServerCheck>((name, certificate) => checkHostName(name, certificate))
  expect([await call(pin), await call(pin)]).toEqual([ANSWERED, ANSWERED])
  expect(pin).toHaveBeenCalledTimes(2)

  if (wantsAnother !== undefined) expect(await outcomeOf(wantsAnother, port, pin)).not.toBe(ANSWERED)
  if (evict !== undefined) {
    await evict()
    expect(await call(pin)).toMatch(EVICTED)
  }
  expect(seen.requests).toBe(3)
}

/** Runs each column of the table for each of these rows. */
export function describeEachConnection(ways: readonly Way[]): void {
  for (const way of ways)
    describe(way.name, () => {
      it(`keeps ${way.keeps}, and serves no client that wants another server`, async () => await tryKeptConnection(way))
      it(way.resumes ? 'resumes a session' : 'resumes no session', async () => await tryResumedSession(way))
      it('reaches only its server if the machine has a proxy', async () => await tryProxyVariables(way))
      if (way.copy) it(`has a copy in a tunnel that ${way.copy}`, async () => await tryCopiedOptions(way))
      if (way.takesCheck) it("runs the application's check in addition to ours", async () => await tryOwnCheck(way))
    })
}
