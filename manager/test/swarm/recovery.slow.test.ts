import { setImmediate as turn } from 'node:timers/promises'
import { createClient, createRouterTransport } from '@connectrpc/connect'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import type { PendingKey } from 'leastwise/identity/node/parts'
import { parseCertificateChain } from 'leastwise/identity/parts'
import { createSessionRegistry, createSwarmRoutes } from 'leastwise/swarm'
import { runAgent } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { listRecoveryClaims } from '../../../blocks/membership/src/recovery/recoveries.ts'
import { type TestNodeOptions, testCluster, testClusterId, testNodeId } from '../../../test/support/test-authority.ts'
import { Recovery } from '../../packages/swarm/src/gen/leastwise/v1/recovery_pb.ts'
import { errorCodeOf } from '../../packages/swarm/src/wire/status.ts'
import { hurriedClock } from '../support/hurried-clock.ts'
import { DESCRIPTION, probeAgent } from '../support/swarm-probe.ts'
import { serveAs } from './support/recovery-impostor.ts'
import { type RecoveringManager, recoveringManager } from './support/recovery-server.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A certificate that ended so long ago. */
const expiredSince = (ms: number): TestNodeOptions => ({
  nodeId: testNodeId(77),
  lifetimeMs: HOUR_MS,
  now: Date.now() - HOUR_MS - ms,
})

const hurried = hurriedClock(20)

const until = async (holds: () => boolean): Promise<void> => {
  while (!holds()) await turn()
}

/** Nothing to report, for as long as it is asked. */
async function* quiet(signal: AbortSignal): AsyncGenerator<never, void, void> {
  while (!signal.aborted) await turn()
  yield* []
}

/** The routes without a network, for callers without a certificate. */
const inMemory = ({ swarm, fake }: RecoveringManager) =>
  createClient(
    Recovery,
    createRouterTransport(
      createSwarmRoutes(swarm, {
        clock: systemClock,
        sessions: createSessionRegistry({ random: systemRandom }),
        authorize: fake.authorize,
      }),
    ),
  )

const trailerOf = async (answer: Promise<unknown>): Promise<string | null> =>
  await answer.then(
    () => 'none',
    (error: unknown) => (error as { metadata: Headers }).metadata.get('leastwise-code'),
  )

describe('an agent whose certificate has expired', () => {
  it('the agent recovers its identity with its old key and without a token, and opens a session', async () => {
    const manager = await recoveringManager()
    const credentials = await manager.member(expiredSince(DAY_MS))
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    const renewed = await agent.next('renewed')
    expect(renewed.reason).toBe('recovered')
    const { nodeId, notAfter, privateKey } = renewed.credentials
    expect(nodeId).toBe(credentials.nodeId)
    expect(notAfter).toBeGreaterThan(Date.now())
    expect(privateKey).not.toEqual(credentials.privateKey)
    expect(agent.saved[0]).toBe(renewed.credentials)
    await agent.next('session')
    expect(manager.fake.calls.enroll).toBe(0)
    expect(await agent.next('clock-skew')).toMatchObject({ skewed: false })
  })

  it('the agent retries with the same new key until a manager answers', async () => {
    const manager = await recoveringManager()
    const credentials = await manager.member(expiredSince(DAY_MS))
    manager.loseAnswers = 2
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    const { credentials: next } = await agent.next('renewed')
    expect(manager.fake.calls.renew).toBe(1)
    expect(parseCertificateChain(next.certificateChain)[0]?.serial).toBe(
      manager.fake.nodes.get(credentials.nodeId)?.issuedSerials[0],
    )
  })

  it('an agent that crashed before saving its new certificate recovers with the saved recovery key', async () => {
    const manager = await recoveringManager()
    const credentials = await manager.member(expiredSince(DAY_MS))
    const kept: PendingKey[] = []
    const failing = runAgent({
      credentials,
      managers: [manager.address],
      description: DESCRIPTION,
      worker: { applyAssignments: async () => undefined, taskStatuses: ({ signal }) => quiet(signal) },
      saveRecoveryKey: async (key) => {
        kept.push(key)
      },
      saveCredentials: async () => {
        throw new Error('the machine went down')
      },
      saveManagers: async () => undefined,
      clock: hurried,
      random: systemRandom,
      signal: new AbortController().signal,
    })
    for await (const { type } of failing) if (type === 'renewal-failed') break
    expect(kept.length).toBe(1)
    expect(manager.fake.calls.renew).toBe(1)
    const forgetful = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    expect(await forgetful.next('renewal-failed')).toMatchObject({ code: 'RECOVERY_KEY_SUPERSEDED' })
    forgetful.stop()
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried, recoveryKey: kept[0]! })
    const { credentials: next } = await agent.next('renewed')
    expect(next.privateKey).toEqual(kept[0]!.privateKey)
    expect(manager.fake.calls.renew).toBe(1)
  })

  it('after the recovery grace period has ended, the agent recovers only when an operator approves', async () => {
    const manager = await recoveringManager()
    const credentials = await manager.member(expiredSince(8 * DAY_MS))
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    await agent.next('recovery-waits')
    expect(listRecoveryClaims(manager.recoveries())).toMatchObject([
      { nodeId: credentials.nodeId, approvedUntil: null },
    ])
    expect(agent.events.some(({ type }) => type === 'renewed')).toBe(false)
    manager.settle({ type: 'approve-recovery', nodeId: credentials.nodeId, now: Date.now() })
    expect(await agent.next('renewed')).toMatchObject({ reason: 'recovered' })
    expect(listRecoveryClaims(manager.recoveries())).toEqual([])
  })

  it.each([
    ['recovery-waits', true],
    ['renewal-failed', false],
  ])('retryNow ends the pause after %s', async (event, recovers) => {
    const manager = await recoveringManager({ recovers })
    const credentials = await manager.member(expiredSince(8 * DAY_MS))
    let retryNow = (): void => undefined
    const agent = probeAgent({
      credentials,
      managers: [manager.address],
      clock: {
        ...systemClock,
        sleep: async (ms, options) => await systemClock.sleep(ms > 1000 ? DAY_MS : ms, options),
      },
      onRetrier: (given) => {
        retryNow = given
      },
    })
    const countAfterRetry = (): number => {
      retryNow()
      return agent.events.filter(({ type }) => type === event).length
    }
    await expect.poll(countAfterRetry, { timeout: 20_000 }).toBeGreaterThanOrEqual(3)
  })

  it('the agent ends with the event "evicted" if the node was removed before the recovery', async () => {
    const manager = await recoveringManager()
    const credentials = await manager.member(expiredSince(DAY_MS))
    manager.order({ type: 'evict', nodeId: testNodeId(77), reason: 'gone', now: Date.now() })
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    await agent.over
    expect(agent.events.at(-1)).toEqual({ type: 'evicted' })
    expect(agent.saved).toEqual([])
  })

  it.each([
    ['an older key than the last', 'RECOVERY_KEY_SUPERSEDED'],
    ['the key of another node', 'RECOVERY_KEY_SUPERSEDED'],
  ] as const)('a recovery with %s is refused with %s', async (which, code) => {
    const manager = await recoveringManager()
    const old = await manager.member(expiredSince(DAY_MS))
    const other = await manager.member({ ...expiredSince(DAY_MS), nodeId: testNodeId(78) })
    if (which === 'an older key than the last') {
      const newer = await manager.cluster.issue({ nodeId: old.nodeId })
      const nodeId = testNodeId(77)
      const { csr, certificate, certificateChain } = newer
      manager.order({ type: 'renew', nodeId, csr: csr.pem, publicKeyHash: 'newer' })
      const { serial, notAfter } = certificate
      manager.order({
        type: 'record-certificate',
        nodeId,
        csr: csr.pem,
        certificate: certificateChain,
        serial,
        notAfter,
      })
    }
    const credentials = which === 'the key of another node' ? { ...other, nodeId: old.nodeId } : old
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    expect(await agent.next('renewal-failed')).toMatchObject({ code })
    expect(agent.saved).toEqual([])
  })

  it.each(['a worker that plays the manager', 'another cluster', 'another cluster under the same root'] as const)(
    'the agent sends no recovery request to %s',
    async (who) => {
      const home = await recoveringManager()
      const credentials = await home.member(expiredSince(DAY_MS))
      const impostor = await serveAs(who === 'another cluster' ? await testCluster() : home.cluster, {
        role: who === 'a worker that plays the manager' ? 'worker' : 'manager',
        clusterId: who === 'another cluster under the same root' ? testClusterId(2) : home.cluster.clusterId,
      })
      const agent = probeAgent({ credentials, managers: [impostor.address], clock: hurried })
      expect(await agent.next('renewal-failed')).toMatchObject({ code: 'MANAGER_UNTRUSTED' })
      expect(impostor.calls()).toBe(0)
      expect(agent.saved).toEqual([])
    },
  )

  it('the agent keeps its credentials and keeps retrying if the manager does not support recovery', async () => {
    const manager = await recoveringManager({ recovers: false })
    const credentials = await manager.member(expiredSince(DAY_MS))
    const agent = probeAgent({ credentials, managers: [manager.address], clock: hurried })
    expect(await agent.next('renewal-failed')).toMatchObject({ code: 'MANAGER_REFUSED' })
    await until(() => agent.events.filter(({ type }) => type === 'renewal-failed').length >= 2)
    expect(agent.saved).toEqual([])
  })
})

describe('the recovery service', () => {
  const request = (manager: RecoveringManager) => ({
    nodeId: testNodeId(77),
    serial: '01',
    csr: new TextEncoder().encode(manager.cluster.root.pem),
    challenge: new Uint8Array(40),
    signature: new Uint8Array(64),
  })

  it('refuses malformed requests before they reach the application', async () => {
    const manager = await recoveringManager()
    const client = inMemory(manager)
    const good = request(manager)
    for (const wrong of [
      { nodeId: '' },
      { nodeId: 'a b' },
      { nodeId: 'x'.repeat(129) },
      { serial: '' },
      { serial: '\n' },
      { csr: new Uint8Array() },
      { challenge: new Uint8Array() },
      { signature: new Uint8Array() },
    ])
      expect(await trailerOf(client.recover({ ...good, ...wrong }))).toBe('REQUEST_MALFORMED')
    for (const large of [
      { csr: new Uint8Array(65_537) },
      { challenge: new Uint8Array(257) },
      { signature: new Uint8Array(1025) },
    ])
      expect(await trailerOf(client.recover({ ...good, ...large }))).toBe('REQUEST_TOO_LARGE')
  })

  it('reports the reason for a refusal as an error code', async () => {
    const manager = await recoveringManager()
    await manager.member(expiredSince(DAY_MS))
    const client = inMemory(manager)
    const good = request(manager)
    expect(await trailerOf(client.recover(good))).toBe('RECOVERY_CHALLENGE_EXPIRED')
    const { challenge } = await client.challenge({})
    expect(await trailerOf(client.recover({ ...good, challenge, nodeId: testNodeId(99) }))).toBe('NODE_UNKNOWN')
    expect(await trailerOf(client.recover({ ...good, challenge }))).toBe('CSR_MALFORMED')
  })

  it('returns UNIMPLEMENTED if the application does not provide recovery', async () => {
    const manager = await recoveringManager({ recovers: false })
    const answer = await inMemory(manager)
      .challenge({})
      .catch((error: unknown) => error)
    expect(answer).toMatchObject({ code: 12 })
    expect(errorCodeOf(answer)).toBe(null)
  })
})
