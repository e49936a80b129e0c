import { once } from 'node:events'
import {
  type ClientHttp2Session,
  connect,
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import type { ConnectRouter } from '@connectrpc/connect'
import { IdentityError, type PeerIdentity } from 'leastwise/identity'
import { systemClock } from 'leastwise/identity/node'
import { createSessionRegistry, createSwarmRoutes, SwarmError, type SwarmManager } from 'leastwise/swarm'
import { createId, type RandomSource } from 'leastwise/tokens'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { toCallStream } from '../../../../packages/swarm/src/node/http2/call-stream.ts'
import { createCallHandler } from '../../../../packages/swarm/src/node/server/call-handler.ts'
import { createPeerQuotas } from '../../../../packages/swarm/src/node/server/peer-quotas.ts'
import { field } from '../../../support/swarm-raw.ts'

/** Of these each session has the same id, and is to come back after the same time. */
const SAME: RandomSource = { bytes: (length) => new Uint8Array(length) }

const text = (letters: string): Uint8Array => new TextEncoder().encode(letters)

/** A manager of few words, always the same. */
const manager: SwarmManager = {
  trustBundle: (wanted) => text(`bundle ${wanted}`),
  enroll: async ({ token }) => {
    if (token !== 'good') throw new SwarmError('JOIN_TOKEN_REJECTED', 'no such token')
    return await Promise.resolve({ nodeId: 'fresh' })
  },
  renew: async () => await Promise.reject(new IdentityError('PEER_UNKNOWN', 'nobody')),
  certificateStatus: async (nodeId, _caller, { signal }) => {
    if (nodeId === 'broken') throw new Error('what the manager keeps to itself')
    if (nodeId === 'slow')
      await new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          reject(signal.reason as Error)
        })
      })
    const known = {
      state: 'issued',
      role: 'worker',
      csr: text('csr'),
      certificate: text('chain'),
      error: null,
    } as const
    return nodeId === 'known' ? known : null
  },
  session: async function* ({ nodeId }, _description, { signal }) {
    const managers = [{ nodeId: 'manager', address: '127.0.0.1:1', weight: 1 }] as const
    const told = { certificate: 'issued', availability: 'active', managers, trustBundle: text('bundle') } as const
    yield await Promise.resolve(told)
    yield { ...told, certificate: 'rotate' }
    if (nodeId === 'here') await once(signal, 'abort')
  },
  assignments: async function* () {
    yield await Promise.resolve({ kind: 'complete', appliesTo: '', resultsIn: '1', changes: [] })
    throw new SwarmError('SESSION_UNKNOWN', 'over')
  },
  taskStatus: async () => {
    await Promise.resolve()
  },
  metadata: {
    read: async function* (name) {
      if (name === 'large') yield await Promise.resolve(new Uint8Array(200_000).fill(7))
    },
  },
}

const member = { nodeId: 'member', role: 'worker', notAfter: Number.MAX_SAFE_INTEGER } as PeerIdentity
/** Any other caller name stands for a member with that name. */
const CALLERS: Readonly<Record<string, PeerIdentity | null>> = {
  /** Has a session. */
  here: { ...member, nodeId: 'here' } as PeerIdentity,
  nobody: null,
  evicted: { ...member, nodeId: 'evicted' } as PeerIdentity,
  expired: { ...member, notAfter: 0 },
}

/** Told of one method after the other, the server leaves all of them to Connect. */
const byConnect =
  (routes: (router: ConnectRouter) => void) =>
  (router: ConnectRouter): void => {
    const apart: ConnectRouter = {
      ...router,
      service: (service, implementation, options) => {
        for (const method of service.methods) {
          const run = (implementation as Record<string, unknown>)[method.localName]
          if (run !== undefined) router.rpc(method, run as never, options)
        }
        return apart
      },
    }
    routes(apart)
  }

/** Leaves nothing to Connect. */
const withoutConnect =
  (routes: (router: ConnectRouter) => void) =>
  (router: ConnectRouter): void => {
    routes(router)
    for (const [at, handler] of router.handlers.entries())
      router.handlers[at] = Object.assign(async () => await Promise.reject(new Error('this is for Connect')), handler)
  }

async function serve(wrap: (routes: (router: ConnectRouter) => void) => (router: ConnectRouter) => void) {
  const sessions = createSessionRegistry({ random: SAME, spreadMs: 0 })
  const routes = createSwarmRoutes(manager, {
    ...{ clock: systemClock, sessions },
    authorize: ({ nodeId }) => {
      if (nodeId === 'evicted') throw new IdentityError('PEER_EVICTED', 'out')
    },
  })
  const handle = createCallHandler({ routes: wrap(routes), maxCallMs: 60_000 })
  const shares = createPeerQuotas(64)
  const server = createServer()
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined)
    const name = String(headers['x-caller'])
    const peer = Object.hasOwn(CALLERS, name) ? (CALLERS[name] ?? null) : ({ ...member, nodeId: name } as PeerIdentity)
    handle(toCallStream(stream), headers, { peer, share: shares.enter(peer?.nodeId ?? null), reached: '127.0.0.1:1' })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  return {
    session,
    close: () => {
      session.destroy()
      server.close()
    },
  }
}

/** Everything that comes back, to the byte; only the time of day may differ. */
async function answerTo(session: ClientHttp2Session, headers: IncomingHttpHeaders, body: Uint8Array) {
  const stream = session.request({
    ...{ ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' },
    ...headers,
  })
  const heard: unknown[] = []
  const parts: Buffer[] = []
  const hear = (given: object): void => {
    heard.push(Object.entries(given).filter(([name]) => name !== 'date'))
  }
  stream.on('response', hear).on('trailers', hear)
  stream.on('data', (part: Buffer) => parts.push(part)).on('error', () => undefined)
  stream.end(body)
  await once(stream, 'close')
  return { heard, body: Buffer.concat(parts).toString('hex'), reset: stream.rstCode }
}

const framed = (message: Uint8Array, { flag = 0, length = message.length } = {}): Uint8Array => {
  const head = Buffer.alloc(5)
  head[0] = flag
  head.writeUInt32BE(length, 1)
  return Buffer.concat([head, message])
}

const swarmkit = (path: string): IncomingHttpHeaders => ({ ':path': `/docker.swarmkit.v1.${path}` })
const STATUS = { ...swarmkit('NodeCA/NodeCertificateStatus'), 'x-caller': 'nobody' }
const SESSION = swarmkit('Dispatcher/Session')
const known = framed(field(1, 'known'))
const beat = framed(field(1, createId(SAME)))

const CASES: Readonly<Record<string, readonly [IncomingHttpHeaders, Uint8Array]>> = {
  'a bundle': [swarmkit('CA/GetRootCACertificate'), framed(new Uint8Array())],
  'a status': [STATUS, known],
  'a status for a node that may wait': [{ ...STATUS, 'grpc-timeout': '5S' }, known],
  'a certificate': [
    { ...swarmkit('NodeCA/IssueNodeCertificate'), 'x-caller': 'nobody' },
    framed(Buffer.concat([field(2, 'csr'), field(3, 'good')])),
  ],
  'a session': [SESSION, framed(field(1, field(1, 'host')))],
  'a heartbeat': [{ ...swarmkit('Dispatcher/Heartbeat'), 'x-caller': 'here' }, beat],
  assignments: [{ ...swarmkit('Dispatcher/Assignments'), 'x-caller': 'here' }, beat],
  'a heartbeat of no session': [swarmkit('Dispatcher/Heartbeat'), beat],
  'assignments of no session': [swarmkit('Dispatcher/Assignments'), beat],
  'a large answer': [{ ':path': '/leastwise.v1.Metadata/Fetch' }, framed(field(1, 'large'))],
  'an empty answer': [{ ':path': '/leastwise.v1.Metadata/Fetch' }, framed(field(1, 'none'))],
  'a refusal': [STATUS, framed(field(1, 'unknown'))],
  'a refused token': [
    { ...swarmkit('NodeCA/IssueNodeCertificate'), 'x-caller': 'nobody' },
    framed(Buffer.concat([field(2, 'csr'), field(3, 'bad')])),
  ],
  'a fault of the manager': [STATUS, framed(field(1, 'broken'))],
  'a call that takes too long': [{ ...STATUS, 'grpc-timeout': '50m' }, framed(field(1, 'slow'))],
  'a method that is not there': [swarmkit('CA/Nothing'), known],
  'a method without an answer': [swarmkit('CA/GetUnlockKey'), framed(new Uint8Array())],
  'no message': [STATUS, new Uint8Array()],
  'half a head': [STATUS, known.subarray(0, 3)],
  'half a message': [STATUS, known.subarray(0, 8)],
  'two messages': [STATUS, Buffer.concat([known, known])],
  'a compressed message': [STATUS, framed(field(1, 'known'), { flag: 1 })],
  'a message with an unknown flag': [STATUS, framed(field(1, 'known'), { flag: 2 })],
  'a message that is no message': [STATUS, framed(Uint8Array.of(10, 200, 1))],
  'a message that is too long': [STATUS, framed(field(1, 'known'), { length: 2 ** 31 })],
  'no message for a stream': [SESSION, new Uint8Array()],
  'two messages for a stream': [SESSION, Buffer.concat([framed(new Uint8Array()), framed(new Uint8Array())])],
  'a stream’s message that is no message': [SESSION, framed(Uint8Array.of(10, 200, 1))],
  ...Object.fromEntries(
    ['nobody', 'evicted', 'expired'].flatMap((caller) => [
      [`a heartbeat of one who is ${caller}`, [{ ...swarmkit('Dispatcher/Heartbeat'), 'x-caller': caller }, beat]],
      [`a session of one who is ${caller}`, [{ ...SESSION, 'x-caller': caller }, framed(new Uint8Array())]],
    ]),
  ),
  ...Object.fromEntries(
    [
      { 'content-type': 'application/grpc+proto' },
      { 'content-type': 'application/grpc+json' },
      { 'content-type': 'text/plain' },
      { 'content-type': '' },
      { 'grpc-encoding': 'identity' },
      { 'grpc-encoding': 'gzip' },
      { 'grpc-timeout': 'soon' },
      { 'grpc-timeout': '2M' },
      { ':method': 'PUT' },
    ].flatMap((headers) => [
      [`a status with ${JSON.stringify(headers)}`, [{ ...STATUS, ...headers }, known]],
      [`a session with ${JSON.stringify(headers)}`, [{ ...SESSION, ...headers }, framed(new Uint8Array())]],
    ]),
  ),
}

describe('the gRPC fast path compared with the Connect library', () => {
  let directly: Awaited<ReturnType<typeof serve>>
  let connects: Awaited<ReturnType<typeof serve>>
  beforeAll(async () => {
    directly = await serve((routes) => routes)
    connects = await serve(byConnect)
    for (const { session } of [directly, connects]) {
      const headers = { ...SESSION, ':method': 'POST', 'content-type': 'application/grpc', 'x-caller': 'here' }
      const stream = session.request(headers).end(framed(new Uint8Array()))
      await once(
        stream.on('error', () => undefined),
        'data',
      )
    }
  })
  afterAll(() => {
    directly.close()
    connects.close()
  })
  it.each(Object.entries(CASES))('gives the same response as Connect for: %s', async (name, [given, body]) => {
    // A node may not register often.
    const headers = { 'x-caller': `node${Object.keys(CASES).indexOf(name)}`, ...given }
    const answer = await answerTo(directly.session, headers, body)
    expect(answer).toEqual(await answerTo(connects.session, headers, body))
    expect(answer.heard.length + answer.reset).toBeGreaterThan(0)
  })
  it('the fast path answers valid requests without using Connect', async () => {
    const alone = await serve(withoutConnect)
    onTestFinished(alone.close)
    for (const name of ['a bundle', 'a status', 'a status for a node that may wait', 'a certificate', 'a session']) {
      const [headers, body] = CASES[name]!
      expect((await answerTo(alone.session, { 'x-caller': 'other', ...headers }, body)).body, name).not.toBe('')
    }
    expect((await answerTo(alone.session, ...CASES['half a head']!)).heard).toEqual([])
  })
})
