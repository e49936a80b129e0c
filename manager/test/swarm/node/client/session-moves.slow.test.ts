import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { IdentityError, parseCertificateChain } from 'leastwise/identity'
import { systemClock } from 'leastwise/identity/node/parts'
import { expect, it, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { until } from '../../../../../test/support/until.ts'
import { openManagerLink } from '../../../../packages/swarm/src/node/client/manager-link.ts'
import type { Clock } from '../../../../packages/swarm/src/ports.ts'
import { hurriedClock } from '../../../support/hurried-clock.ts'
import { type AgentProbe, probeAgent } from '../../../support/swarm-probe.ts'
import { startManager } from '../../../support/swarm-server.ts'

const HOUR_MS = 3_600_000
/** No session expires on a slow machine. A hurried node still sends its heartbeats often. */
const periodMs = 22_000
const count = ({ events }: AgentProbe, kind: string): number => events.filter(({ type }) => type === kind).length

it('when an agent replaces its session, the session timeout starts only after the TLS handshake of the new connection', async () => {
  let passOn = (pass: () => void): void => {
    pass()
  }
  const relay = createServer((near) => {
    passOn(() => {
      const far = connect(running.port, '127.0.0.1')
      for (const socket of [near, far]) socket.on('error', () => undefined)
      near.pipe(far).pipe(near)
    })
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    relay.close()
  })
  const address = `127.0.0.1:${(relay.address() as AddressInfo).port}`
  const running = await startManager({ advertised: address, periodMs })
  const deadlines: number[] = []
  const clock: Clock = {
    now: systemClock.now,
    sleep: async (ms, options) => {
      if (ms % 5000 === 0) deadlines.push(ms)
      await hurriedClock(50).sleep(ms, options)
    },
  }
  const agent = probeAgent({ credentials: await running.member(), managers: [address], clock })
  await agent.next('session')
  deadlines.length = 0
  const arrived = new Promise<() => void>((resolve) => {
    passOn = resolve
  })
  const next = await testCluster({ commonName: 'swarm-ca-2' })
  running.manager.bundle.set(new TextEncoder().encode(running.cluster.root.pem + next.root.pem))
  const pass = await arrived
  expect(deadlines).toEqual([])
  pass()
  await until('the next session', () => count(agent, 'session') === 2)
  expect(deadlines).toEqual([15_000])
  expect(count(agent, 'disconnected')).toBe(0)
})

it("a request that is refused because it used the node's old certificate is retried with the new certificate", async () => {
  let former = ''
  let refused = 0
  const { address, member, manager } = await startManager({
    periodMs,
    authorize: ({ serial }) => {
      if (serial !== former) return
      refused += 1
      throw new IdentityError('PEER_UNKNOWN', 'a newer certificate of the node is in use')
    },
  })
  const credentials = await member()
  const saveCredentials = async (): Promise<void> => {
    former = parseCertificateChain(credentials.certificateChain)[0]!.serial
    await Promise.resolve()
  }
  const agent = probeAgent({ credentials, managers: [address], saveCredentials })
  await agent.next('assignments')
  manager.rotate(credentials.nodeId)
  await agent.next('renewed')
  agent.report([{ taskId: 't1', state: 'running', at: Date.now(), message: '', error: '', exitCode: null, pid: 1 }])
  await until('the report', () => manager.statuses.length > 0)
  expect(refused).toBeGreaterThan(0)
  expect([count(agent, 'session'), count(agent, 'disconnected')]).toEqual([1, 0])
})

it("a session moves to a new connection before the manager's old certificate expires", async () => {
  const { address, member, cluster, listener, nodeId, server } = await startManager({ periodMs })
  let aheadMs = 0
  const clock = { ...hurriedClock(50), now: () => Date.now() + aheadMs }
  const agent = probeAgent({ credentials: await member({ lifetimeMs: 240 * HOUR_MS }), managers: [address], clock })
  await agent.next('assignments')
  const renewed = await cluster.issue({ role: 'manager', nodeId, lifetimeMs: 240 * HOUR_MS })
  listener.setSecureContext(secureContextOptions(renewed))
  aheadMs = 24 * HOUR_MS - 240_000
  await until('the next session', () => count(agent, 'session') === 2)
  await until('the former connection to end', () => server.sessions().length === 1)
  expect(new Set(agent.events.flatMap((event) => (event.type === 'session' ? [event.sessionId] : []))).size).toBe(1)
  expect(count(agent, 'disconnected')).toBe(0)
})

it('a node keeps its session with a manager that is cut off, until another manager accepts the node', async () => {
  const first = await startManager({ periodMs })
  const second = await startManager({ periodMs, cluster: first.cluster })
  const credentials = await first.member()
  second.manager.adopt(credentials.nodeId, 'worker')
  const agent = probeAgent({
    credentials,
    managers: [first.address],
    clock: hurriedClock(200),
    findManagers: () => [second.address],
  })
  await agent.next('assignments')
  let refusals = 0
  Object.assign(second.manager, { isCutOff: () => (refusals += 1) <= 2 })
  Object.assign(first.manager, { isCutOff: () => true })
  await until('the next session', () => count(agent, 'session') === 2)
  expect(refusals).toBeGreaterThan(2)
  expect(agent.events.findLast(({ type }) => type === 'session')).toMatchObject({ address: second.address })
  expect(count(agent, 'disconnected')).toBe(0)
})

it('a manager that is cut off ends the session of a node that cannot look for another manager', async () => {
  const { address, member, manager } = await startManager({ periodMs })
  const openLink: typeof openManagerLink = (...given) => {
    const link = openManagerLink(...given)
    const session: typeof link.dispatcher.session = ({ leavesCutOffManager: _, ...request }, options) =>
      link.dispatcher.session(request, options)
    return { ...link, dispatcher: { ...link.dispatcher, session } }
  }
  const agent = probeAgent({ credentials: await member(), managers: [address], clock: hurriedClock(200), openLink })
  await agent.next('assignments')
  Object.assign(manager, { isCutOff: () => true })
  expect(await agent.next('disconnected')).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
})
