import { once } from 'node:events'
import type { ClientHttp2Session } from 'node:http2'
import { fromBinary } from '@bufbuild/protobuf'
import { clientContextOptions } from 'leastwise/identity/node/parts'
import type { AssignmentChange, NodeCredentials } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { SessionMessageSchema } from '../../../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { createLogRateLimit } from '../../../../packages/swarm/src/node/log-rate-limit.ts'
import { field, openCall, rawCall, rawHttp2 } from '../../../support/swarm-raw.ts'
import { startManager } from '../../../support/swarm-server.ts'

const tlsOf = ({ privateKey, certificateChain, trustBundle }: NodeCredentials) =>
  clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() })

/** A node that has a session, as a stock engine opens it. */
async function register(port: number, credentials: NodeCredentials) {
  const session = await rawHttp2(port, tlsOf(credentials))
  const { sessionId } = fromBinary(
    SessionMessageSchema,
    await openCall(session, 'Dispatcher/Session', new Uint8Array()).first,
  )
  const beat = async () => (await rawCall(session, 'Dispatcher/Heartbeat', field(1, sessionId))).grpcStatus
  return { session, sessionId, beat }
}

describe('many nodes behind one IP address', () => {
  it('all nodes get sessions, even if the number of nodes exceeds the per-address limit for unauthenticated connections', async () => {
    const { port, member, refused } = await startManager({ limits: { maxConnectionsPerAddress: 2 }, periodMs: 60_000 })
    const nodes = []
    for (let count = 0; count < 12; count += 1) nodes.push(await register(port, await member()))
    expect(await Promise.all(nodes.map(async ({ beat }) => await beat()))).toEqual(nodes.map(() => 0))
    expect(refused).toEqual([])
  })

  it('the manager serves nodes up to its connection limit, and reports the address of a refused connection', async () => {
    const { port, member, refused } = await startManager({ limits: { maxConnections: 3 }, periodMs: 60_000 })
    const nodes = []
    for (let count = 0; count < 3; count += 1) nodes.push(await register(port, await member()))
    for (let count = 0; count < 3; count += 1) {
      const session = await rawHttp2(port, tlsOf(await member()))
      const closed = new Promise((resolve) => session.once('close', resolve))
      expect(await rawCall(session, 'Dispatcher/Session')).not.toMatchObject({ grpcStatus: 0 })
      await closed
    }
    expect(await Promise.all(nodes.map(async ({ beat }) => await beat()))).toEqual([0, 0, 0])
    expect(refused).toMatchObject([{ address: '127.0.0.1', error: { code: 'CONNECTIONS_TOO_MANY' } }])
  })
})

describe('a manager at its limit of connections', () => {
  const isAnswered = async (session: ClientHttp2Session, path: string): Promise<boolean> =>
    typeof (await rawCall(session, path)).grpcStatus === 'number'

  it('answers the renewal calls of a node with a session, and of a node without one', async () => {
    const { port, member } = await startManager({ limits: { maxConnections: 1 }, periodMs: 60_000 })
    const credentials = await member()
    const { beat } = await register(port, credentials)
    for (const renewing of [credentials, await member()])
      expect(await isAnswered(await rawHttp2(port, tlsOf(renewing)), 'NodeCA/IssueNodeCertificate')).toBe(true)
    expect(await beat()).toBe(0)
  })

  it('refuses the calls of a join, and still gives a granted certificate to an anonymous caller', async () => {
    const { port, member } = await startManager({ limits: { maxConnections: 1 }, periodMs: 60_000 })
    const ask = async (path: string) => await isAnswered(await rawHttp2(port, { ALPNProtocols: ['h2'] }), path)
    expect(await ask('NodeCA/IssueNodeCertificate')).toBe(true)
    await register(port, await member())
    expect(await ask('CA/GetRootCACertificate')).toBe(false)
    expect(await ask('NodeCA/IssueNodeCertificate')).toBe(false)
    expect(await ask('NodeCA/NodeCertificateStatus')).toBe(true)
  })
})

it('the manager reports a node that opens too many connections', async () => {
  const { port, member, refused } = await startManager()
  const credentials = await member()
  for (let count = 0; count < 17; count += 1) await rawHttp2(port, tlsOf(credentials))
  await expect
    .poll(() => refused, { timeout: 20_000 })
    .toMatchObject([{ nodeId: credentials.nodeId, error: { code: 'CONNECTIONS_TOO_MANY' } }])
})

it("a heartbeat is answered even while a large transfer of secrets fills the connection's buffer", async () => {
  // To prepare so many takes a busy machine seconds.
  const { port, member, manager } = await startManager({ periodMs: 60_000 })
  const value = new Uint8Array(511_999)
  const changes = Array.from({ length: 130 }, (_, at): AssignmentChange => {
    return { action: 'update', item: { kind: 'secret', secret: { id: `s${at}`, name: `n${at}`, labels: {}, value } } }
  })
  manager.work.set([{ kind: 'complete', appliesTo: '', resultsIn: '1', changes }])
  const { session, sessionId, beat } = await register(port, await member())
  // The answer is never read, as on a slow connection.
  const set = session.request({
    ...{ ':method': 'POST', ':path': '/docker.swarmkit.v1.Dispatcher/Assignments' },
    ...{ 'content-type': 'application/grpc', te: 'trailers' },
  })
  set.on('error', () => undefined)
  const body = field(1, sessionId)
  set.end(Buffer.from([0, 0, 0, 0, body.length, ...body]))
  await once(set, 'response')
  expect(await beat()).toBe(0)
  set.close()
})

describe('the rate limit for log messages', () => {
  it('allows a message with the same key again after the interval, or after the clock was set back', () => {
    let now = 0
    const isTold = createLogRateLimit(1000, () => now)
    expect([isTold('a'), isTold('a'), isTold('b')]).toEqual([true, false, true])
    now = 999
    expect(isTold('a')).toBe(false)
    now = 1000
    expect([isTold('a'), isTold('a')]).toEqual([true, false])
    now = -5
    expect(isTold('a')).toBe(true)
  })

  it('allows messages for at most 1,024 different keys in one interval', () => {
    let now = 0
    const isTold = createLogRateLimit(1000, () => now)
    const names = Array.from({ length: 5000 }, (_, at) => `10.0.${at}`)
    expect(names.filter(isTold)).toHaveLength(1024)
    now = 1000
    expect(isTold('another')).toBe(true)
  })
})
