import { type ClientHttp2Session, connect } from 'node:http2'
import { IdentityError } from 'leastwise/identity'
import { clientContextOptions, systemClock, systemRandom } from 'leastwise/identity/node/parts'
import { ACCESS_TABLE, checkAccess, type LogBroker, type NodeCredentials } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { RENEWAL_METHODS } from '../../../../packages/swarm/src/access.ts'
import { createLogBroker } from '../../../../packages/swarm/src/manager/log-broker.ts'
import { field, openCall, rawCall, rawHttp2 } from '../../../support/swarm-raw.ts'
import { credentialsOf, type RunningManager, startManager } from '../../../support/swarm-server.ts'

const tlsOf = ({ privateKey, certificateChain, trustBundle }: NodeCredentials) =>
  clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() })

const METHODS = Object.keys(ACCESS_TABLE)
  .filter((name) => name.startsWith('docker.'))
  .map((name) => name.replace('docker.swarmkit.v1.', ''))
const OPEN = ['CA/GetRootCACertificate', 'NodeCA/IssueNodeCertificate', 'NodeCA/NodeCertificateStatus']
const PERMISSION_DENIED = 7

/** A broker that sends a subscription at once. Without it, an admitted node would get no sign of its admission. */
const eagerBroker = (): LogBroker => ({
  ...createLogBroker({ clock: systemClock, random: systemRandom }),
  subscriptions: async function* () {
    yield await Promise.resolve({ id: 'first', taskIds: ['task'], since: 0, follow: false, close: false })
  },
})

/** Waits for the end of a call. A stream that stays open is closed at its first message. */
async function statusOf(
  session: ClientHttp2Session,
  method: string,
): Promise<{ status: number | null; code: string | null; message: string }> {
  const { stream, answer } = openCall(session, method, new Uint8Array())
  if (method === 'Dispatcher/Session')
    stream.once('data', () => {
      stream.close()
    })
  const { grpcStatus, code, message } = await answer
  return { status: grpcStatus, code, message }
}

const callersOf = async (running: RunningManager) => ({
  worker: await rawHttp2(running.port, tlsOf(await running.member())),
  manager: await rawHttp2(running.port, tlsOf(await running.member({ role: 'manager' }))),
  anonymous: await rawHttp2(running.port, { ALPNProtocols: ['h2'] }),
})

describe("access control for a manager's RPC methods", () => {
  it('every method allows exactly the callers that the access table lists', async () => {
    const running = await startManager({ logs: eagerBroker() })
    const { worker, manager, anonymous } = await callersOf(running)
    const evictedNode = await running.member()
    running.manager.evicted.add(evictedNode.nodeId)
    const evicted = await rawHttp2(running.port, tlsOf(evictedNode))
    for (const method of METHODS) {
      const byWorker = await statusOf(worker, method)
      const byManager = await statusOf(manager, method)
      const byNobody = await statusOf(anonymous, method)
      const byEvicted = await statusOf(evicted, method)
      expect([method, byEvicted.status, byEvicted.code]).toEqual([method, PERMISSION_DENIED, 'PEER_EVICTED'])
      expect([method, byManager.status === PERMISSION_DENIED]).toEqual([method, false])
      expect([method, byWorker.status === PERMISSION_DENIED]).toEqual([method, method === 'CA/GetUnlockKey'])
      expect([method, byNobody.status === PERMISSION_DENIED]).toEqual([method, !OPEN.includes(method)])
    }
  })

  it('without a log broker, the stream of subscriptions refuses the same callers and admits the same', async () => {
    const running = await startManager()
    const { worker, manager, anonymous } = await callersOf(running)
    const evictedNode = await running.member()
    running.manager.evicted.add(evictedNode.nodeId)
    const evicted = await rawHttp2(running.port, tlsOf(evictedNode))
    const method = 'LogBroker/ListenSubscriptions'
    const admitted = [worker, manager].map((session) => openCall(session, method, new Uint8Array()).stream)
    expect(await statusOf(evicted, method)).toMatchObject({ status: PERMISSION_DENIED, code: 'PEER_EVICTED' })
    expect(await statusOf(anonymous, method)).toMatchObject({ status: PERMISSION_DENIED, code: 'CALLER_ANONYMOUS' })
    // The calls of a connection start in order, so a refusal would arrive before the answer to a later call.
    for (const session of [worker, manager])
      expect(await rawCall(session, 'CA/GetRootCACertificate')).toMatchObject({ grpcStatus: 0 })
    expect(admitted.map(({ closed }) => closed)).toEqual([false, false])
  })

  it('refuses a caller whose certificate expired after the connection was opened', async () => {
    let ahead = 0
    const clock = { now: () => Date.now() + ahead, sleep: systemClock.sleep }
    const running = await startManager({ clock })
    const { worker } = await callersOf(running)
    expect((await statusOf(worker, 'NodeCA/NodeCertificateStatus')).code).not.toBe('PEER_EXPIRED')
    ahead = 2 * 24 * 3_600_000
    for (const method of METHODS)
      expect(await statusOf(worker, method)).toMatchObject({ status: PERMISSION_DENIED, code: 'PEER_EXPIRED' })
  })

  it('refuses access with the same error messages as Docker', async () => {
    const running = await startManager()
    const { worker, manager, anonymous } = await callersOf(running)
    expect(await rawCall(anonymous, 'CA/GetUnlockKey')).toMatchObject({
      grpcStatus: 7,
      code: 'CALLER_ANONYMOUS',
      message:
        'Permission denied: unauthorized peer role: rpc error: code = PermissionDenied desc = no client certificates in request',
    })
    expect(await rawCall(worker, 'CA/GetUnlockKey')).toMatchObject({
      grpcStatus: 7,
      code: 'CALLER_ROLE',
      message:
        'Permission denied: unauthorized peer role: rpc error: code = PermissionDenied desc = Permission denied: remote certificate not part of OUs: [swarm-manager]',
    })
    expect(await rawCall(manager, 'CA/GetUnlockKey')).toMatchObject({ grpcStatus: 12, code: 'UNLOCK_KEY_NOT_KEPT' })
    expect(
      await rawCall(
        anonymous,
        'NodeCA/IssueNodeCertificate',
        Buffer.concat([field(2, 'csr'), field(3, 'SWMTKN-wrong')]),
      ),
    ).toMatchObject({
      grpcStatus: 3,
      code: 'JOIN_TOKEN_REJECTED',
      message: 'A valid join token is necessary to join this cluster',
    })
  })

  it('refuses every caller for a method that is not in the access table', () => {
    const peer = { role: 'manager' } as Parameters<typeof checkAccess>[1]
    for (const method of ['docker.swarmkit.v1.Control/ListNodes', 'toString', '__proto__', ''])
      expect(() => {
        checkAccess(method, peer, { authorize: () => undefined })
      }).toThrowCode('CALLER_ROLE')
  })

  it('only the RPC methods for certificate renewal call authorizeRenewal instead of authorize', () => {
    const peer = { role: 'worker' } as Parameters<typeof checkAccess>[1]
    const stale = new IdentityError('PEER_ROLE_STALE', 'it must renew')
    const rules = {
      authorize: () => {
        throw stale
      },
      authorizeRenewal: () => undefined,
    }
    const open = Object.keys(ACCESS_TABLE).filter((method) => {
      try {
        checkAccess(method, peer, rules)
        return true
      } catch (error) {
        expect(error).toBe(stale)
        return false
      }
    })
    expect(open).toEqual(Object.keys(ACCESS_TABLE).filter((method) => RENEWAL_METHODS.has(method)))
    expect(open).toHaveLength(RENEWAL_METHODS.size)
    for (const method of Object.keys(ACCESS_TABLE))
      expect(() => {
        checkAccess(method, peer, { authorize: rules.authorize })
      }).toThrowCode('PEER_ROLE_STALE')
  })

  it('a node cannot request the certificate status of another node', async () => {
    const running = await startManager()
    const other = await running.member()
    const session = await rawHttp2(running.port, tlsOf(await running.member()))
    expect(await rawCall(session, 'NodeCA/NodeCertificateStatus', field(1, other.nodeId))).toMatchObject({
      grpcStatus: 5,
      code: 'NODE_UNKNOWN',
    })
  })

  it('identifies a caller by its certificate, not by a token in the request', async () => {
    const running = await startManager()
    const { manager, workerToken } = running
    const session = await rawHttp2(running.port, tlsOf(await running.member()))
    manager.settings.renewalError = Object.assign(new Error('out'), { code: 'PEER_UNKNOWN' })
    await rawCall(session, 'NodeCA/IssueNodeCertificate', Buffer.concat([field(2, 'csr'), field(3, workerToken)]))
    expect(manager.calls).toMatchObject({ enroll: 0, renew: 1 })
  })
})

describe('connections to a manager', () => {
  it("closes a connection with a certificate from another cluster's root", async () => {
    const running = await startManager()
    const foreign = await testCluster()
    // The client trusts our root, so the refusal must come from the server.
    const trustBundle = running.manager.trustBundle()
    const stranger = { ...credentialsOf(await foreign.issue(), foreign), trustBundle }
    const session = await rawHttp2(running.port, tlsOf(stranger))
    const answer = await rawCall(session, 'CA/GetRootCACertificate')
    expect(answer).toMatchObject({ httpStatus: 0, grpcStatus: null, messages: [] })
    expect(running.server.sessions()).toEqual([])
    // The stranger sees his connection end; the reason is for the host.
    expect(running.refused).toMatchObject([{ address: '127.0.0.1', error: { code: 'PEER_UNTRUSTED' } }])
  })

  it('closes a connection with an expired certificate, even for methods that allow anonymous callers', async () => {
    const running = await startManager()
    const hour = 3_600_000
    const node = await running.cluster.issue({ now: Date.now() - 1000, lifetimeMs: 500, backdateMs: 0 })
    expect(node.certificate.notAfter).toBeLessThan(Date.now() + hour)
    const session = await rawHttp2(running.port, { ...tlsOf(credentialsOf(node, running.cluster)) })
    expect(await rawCall(session, 'CA/GetRootCACertificate')).toMatchObject({ httpStatus: 0, messages: [] })
    expect(running.refused).toMatchObject([{ error: { code: 'PEER_EXPIRED' } }])
  })

  it("closes an evicted node's connection and streams at once, and keeps other connections open", async () => {
    const running = await startManager({ periodMs: 60_000 })
    const leaving = await running.member()
    const staying = await running.member()
    const one = await rawHttp2(running.port, tlsOf(leaving))
    const two = await rawHttp2(running.port, tlsOf(staying))
    const cutStream = openCall(one, 'Dispatcher/Session', new Uint8Array())
    const liveStream = openCall(two, 'Dispatcher/Session', new Uint8Array())
    await Promise.all([cutStream.first, liveStream.first])
    running.manager.evicted.add(leaving.nodeId)
    const before = performance.now()
    expect(running.server.recheck().map(({ nodeId }) => nodeId)).toEqual([leaving.nodeId])
    expect(running.server.sessions().map(({ peer }) => peer?.nodeId)).toEqual([staying.nodeId])
    await cutStream.answer
    // Missing heartbeats would end the stream only after minutes.
    expect(performance.now() - before).toBeLessThan(10_000)
    expect(liveStream.stream.closed).toBe(false)
  })

  it('when an IP address has reached its connection limit, a new connection replaces an existing anonymous connection', async () => {
    const running = await startManager({ limits: { maxConnectionsPerAddress: 2 } })
    const open = async () => await rawHttp2(running.port, { ALPNProtocols: ['h2'] })
    const [first, second] = [await open(), await open()]
    const ended = new Promise((resolve) => second.once('close', resolve))
    const third = await open()
    await ended
    for (const session of [first, third])
      expect(await rawCall(session, 'CA/GetRootCACertificate')).toMatchObject({ grpcStatus: 0 })
    expect(running.server.sessions()).toHaveLength(2)
  })

  it('closes a connection that sends no request before the timeout for the first request', async () => {
    const running = await startManager({ limits: { firstCallTimeoutMs: 50 } })
    const session = await rawHttp2(running.port, { ALPNProtocols: ['h2'] })
    await new Promise((resolve) => session.once('close', resolve))
    expect(running.server.sessions()).toEqual([])
  })

  it('closes a connection that sends only pings when the timeout for the first request expires', async () => {
    const running = await startManager({ limits: { firstCallTimeoutMs: 300 } })
    const session = await rawHttp2(running.port, { ALPNProtocols: ['h2'] })
    const pings = setInterval(() => session.destroyed || session.ping(() => undefined), 50)
    await new Promise((resolve) => session.once('close', resolve))
    clearInterval(pings)
    expect(running.server.sessions()).toEqual([])
  })

  it('does not serve a connection without TLS', async () => {
    const running = await startManager()
    const session = connect(`http://127.0.0.1:${running.port}`)
    await new Promise((resolve) => {
      session.once('error', resolve)
      session.once('close', resolve)
    })
    session.destroy()
    expect(running.server.sessions()).toEqual([])
  })
})
