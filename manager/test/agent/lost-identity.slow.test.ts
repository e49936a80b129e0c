import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { AgentOptions } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { testCluster } from '../../../test/support/test-authority.ts'
import { until } from '../../../test/support/until.ts'
import type { NodePorts } from '../../packages/agent/src/api/open-with-dependencies.ts'
import { openNodeDirectory } from '../../packages/agent/src/directory/node-directory.ts'
import type { ManagerLink } from '../../packages/swarm/src/node/client/manager-link.ts'
import { readIdentityVerdict } from '../../packages/swarm/src/node/client/recovery/identity-loss.ts'
import { type AgentFleet, openAgentFleet } from '../cluster/support/agent-fleet.ts'

const DAY_MS = 86_400_000

/** Leaves a directory `snapshot` that is older than the last renewal of its node. Returns the node's id. */
async function outdateSnapshot(fleet: AgentFleet, terms = {}, renew?: (id: string) => Promise<unknown>) {
  const events: string[] = []
  const agent = await fleet.open('agent', {
    token: await fleet.token(terms),
    onEvent: ({ event }) => events.push(event),
  })
  fleet.copy('agent', 'snapshot')
  await (renew ?? fleet.manager().nodes.renew)(agent.id)
  await until('the renewal', () => events.includes('renewed'))
  await agent.close()
  // The first connection with the new certificate ends the former one.
  await fleet.restart()
  const again = await fleet.open('agent', { onEvent: ({ event }) => events.push(`again ${event}`) })
  await until('the session', () => events.includes('again session'))
  await again.close()
  return agent.id
}

describe('an agent whose disk was restored from before its last renewal', () => {
  it.each([{ zone: 'edge' }, { removeAfterMs: DAY_MS }])('calls its token function once (%o)', async (terms) => {
    const fleet = await openAgentFleet()
    const former = await outdateSnapshot(fleet, terms)
    const token = vi.fn(async () => await fleet.token(terms))
    const agent = await fleet.open('snapshot', { token })
    await until('a new id', () => agent.id !== former)
    expect([await fleet.ask(agent), token.mock.calls.length]).toEqual([agent.id, 1])
  })

  it('ends with IDENTITY_LOST without a usable token, keeps its key, and joins at a start with a token', async () => {
    const fleet = await openAgentFleet()
    const former = await outdateSnapshot(fleet)
    const failing: readonly Partial<AgentOptions>[] = [{}, { token: () => '' }, { multiProcess: true }]
    for (const options of failing) {
      const closed = fleet.open('snapshot', options).then(async (agent) => await agent.closed)
      await expect(closed).rejects.toMatchObject({ code: 'IDENTITY_LOST', cause: { code: 'TOKEN_NEEDED' } })
      expect(existsSync(join(fleet.root, 'snapshot', 'node.key'))).toBe(true)
    }
    const agent = await fleet.open('snapshot', { token: await fleet.token() })
    await until('a new id', () => agent.id !== former)
  })

  it('joins again if its certificate has also expired', async () => {
    const fleet = await openAgentFleet(-2 * DAY_MS)
    const terms = { removeAfterMs: 30 * DAY_MS }
    const past = { ...fleet, open: async (name, options) => await fleet.open(name, options, fleet.clock) } as AgentFleet
    await fleet.restart(() => fleet.clock.step(DAY_MS + 600_000))
    const former = await outdateSnapshot(past, terms)
    await fleet.restart(() => fleet.clock.step(DAY_MS + 600_000))
    const agent = await past.open('snapshot')
    await until('a new id', () => agent.id !== former)
  })

  it('joins again if the root was rotated meanwhile', async () => {
    const fleet = await openAgentFleet()
    const former = await outdateSnapshot(fleet, {}, async () => {
      await fleet.manager().root.rotate()
      await fleet.manager().root.rotated()
    })
    const clock = machineClock()
    const token = async (): Promise<string> => await fleet.token()
    const agent = await fleet.open(
      'snapshot',
      { token, onEvent: ({ event }) => event === 'disconnected' && clock.skip(20_000) },
      clock,
    )
    await until('a new id', () => agent.id !== former)
  })

  it('keeps its id if the copy has the key of the newest certificate', async () => {
    const fleet = await openAgentFleet()
    // The snapshot is taken while the renewal is under way.
    const openStorage: NodePorts['openStorage'] = async (settings) => {
      const storage = await openNodeDirectory(settings)
      const openIdentityState: typeof storage.openIdentityState = async (credentials) => {
        const state = await storage.openIdentityState(credentials)
        const saveRecoveryKey: typeof state.saveRecoveryKey = async (key) => {
          await state.saveRecoveryKey(key)
          fleet.copy('agent/recovery.key', 'snapshot/recovery.key')
        }
        return { ...state, saveRecoveryKey }
      }
      return { ...storage, openIdentityState }
    }
    const open: AgentFleet['open'] = async (name, options) =>
      await fleet.open(name, options, undefined, { openStorage })
    const former = await outdateSnapshot({ ...fleet, open })
    const agent = await fleet.open('snapshot', {})
    await until('acceptance', async () => (await fleet.ask(agent)) === former)
  })
})

it.each(['openAgent', 'openNode'] as const)('%s joins again if a restored cluster does not know it', async (open) => {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const place = { directory: 'manager', listen: '127.0.0.1:4242' }
  await (await testbed.openManager(place)).close()
  const restore = await testbed.backUp('manager')
  let manager = await testbed.openManager(place)
  const token = async (): Promise<string> => (await manager.tokens.create({ role: 'worker' })).token
  const node = await testbed[open]({ directory: 'node', managers: [place.listen], token })
  const former = node.id
  await manager.close()
  await restore()
  manager = await testbed.openManager(place)
  await until('a new id', async () => await testbed.advance(5000).then(() => node.id !== former))
  node.run('job', () => ({ message: 'done' }))
  const { id } = await manager.tasks.create({ handler: 'job', nodeId: node.id })
  expect(await manager.tasks.ended(id)).toMatchObject({ message: 'done' })
})

it.each([
  ['RECOVERY_KEY_SUPERSEDED', 'newer', 'lost'],
  ['RECOVERY_KEY_SUPERSEDED', 'held', 'usable'],
  ['MANAGER_UNREACHABLE', 'newer', 'usable'],
] as const)('for a member, %s and the %s certificate mean: %s', async (code, newest, verdict) => {
  const cluster = await testCluster()
  const certificates = { held: await cluster.issue({}), newer: await cluster.issue({}) }
  const certificate = { csr: new Uint8Array(1), certificate: Buffer.from(certificates[newest].certificateChain) }
  const link = {
    identityStanding: { read: async () => await Promise.resolve({ standing: 'member' }) },
    nodeCa: { nodeCertificateStatus: async () => await Promise.resolve({ certificate }) },
  } as unknown as ManagerLink
  const question = { held: certificates.held, pendingCsr: () => null, code, signal: new AbortController().signal }
  expect(await readIdentityVerdict(link, question as never)).toBe(verdict)
})
