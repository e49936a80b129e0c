import { createServer } from 'node:http'
import type { Manager, NewJoinRule, NodeEvent } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { connectManager } from 'leastwise/operator'
import { describe, expect, it, onTestFinished } from 'vitest'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import { createJwtSigner, jobClaims } from '../../../../test/support/jwt-issuer.ts'
import { until } from '../../../../test/support/until.ts'
import { openOperatorRig, outcomeOf } from '../operations/rights/operator-rig.ts'

type Change = (rules: Manager['joinRules'], rule: NewJoinRule) => Promise<unknown>

const remove: Change = async (rules, { name }) => await rules.remove(name)
const replaceKeys: Change = async (rules, rule) => await rules.create({ ...rule, keys: createJwtSigner().keys })
const WITHDRAWALS: readonly (readonly [string, Change])[] = [
  ['is removed', remove],
  ['gets other keys', replaceKeys],
  [
    'is created anew for another repository',
    async (rules, rule) => {
      await remove(rules, rule)
      await rules.create({ ...rule, githubRepositoryId: '815' })
    },
  ],
]

/** Opens a manager with a rule whose issuer can hold a request for its keys back until the rule has changed. */
async function openWithIssuer(more: Partial<NewJoinRule> = {}) {
  const signer = createJwtSigner()
  const pending: Change[] = []
  let changed: Promise<unknown> | undefined
  const server = createServer(({ url }, response) => {
    const document = url === '/keys' ? signer.keys : JSON.stringify({ issuer, jwks_uri: `${issuer}/keys` })
    changed ??= pending.shift()?.(manager.joinRules, rule)
    void Promise.allSettled([changed]).then(() => response.end(document))
  })
  const issuer = `http://${await listenForTest(server)}`
  const rule = { name: 'ci', issuer, githubRepositoryId: '4711', zone: 'api', ...more }
  const { manager, address, newPath } = await openOperatorRig()
  const { cluster, audience } = await manager.joinRules.create(rule)
  const join = { cluster, rule: rule.name, jwt: () => signer.sign(jobClaims(issuer, audience, Date.now())) }
  const nodeEvents: NodeEvent[] = []
  return {
    manager,
    rule,
    nodeEvents,
    workers: () => manager.nodes.list({ role: 'worker' }),
    logIn: async () => await connectManager({ address, join }),
    joinWorker: async () => {
      const onEvent = (event: NodeEvent): void => void nodeEvents.push(event)
      const agent = await openAgent({ directory: newPath(), managers: [manager.address], join, onEvent })
      onTestFinished(agent.close)
      return agent
    },
    /** Makes a request, and changes the rule while the manager fetches the keys for it. Returns the request's outcome. */
    changeDuring: async (change: Change, request: () => Promise<unknown>): Promise<string> => {
      pending.push(change)
      const outcome = await outcomeOf(request())
      expect(pending).toEqual([])
      await changed
      return outcome
    },
  }
}

describe("a request that waits for the keys of a join rule's issuer", () => {
  it.each(WITHDRAWALS)('admits no worker if the rule %s', async (_how, change) => {
    const { changeDuring, joinWorker, workers } = await openWithIssuer()
    expect([await changeDuring(change, joinWorker), workers()]).toEqual(['JOIN_JWT_REJECTED', []])
  })

  it.each(WITHDRAWALS)('admits no CI job as an operator if the rule %s', async (_how, change) => {
    const { manager, changeDuring, logIn } = await openWithIssuer({ operator: true })
    expect([await changeDuring(change, logIn), manager.operators.list()]).toEqual(['JOIN_JWT_REJECTED', []])
  })

  it('renews no certificate if the rule gets other keys', async () => {
    const { manager, rule, nodeEvents, changeDuring, joinWorker } = await openWithIssuer()
    const { id } = await joinWorker()
    const { serial } = manager.nodes.inspect(id)
    // The manager drops the cached keys of a changed rule.
    await manager.joinRules.create({ ...rule, maxNodes: 7 })
    const isRefused = (): boolean =>
      nodeEvents.some((one) => one.event === 'renewal-failed' && one.code === 'JOIN_JWT_REJECTED')
    await changeDuring(replaceKeys, async () => {
      await manager.nodes.renew(id)
      await until('the end of the renewal', () => isRefused() || manager.nodes.inspect(id).serial !== serial)
    })
    expect([isRefused(), manager.nodes.inspect(id).serial]).toEqual([true, serial])
  })

  it('admits the worker if the same rule is given again', async () => {
    const { changeDuring, joinWorker, workers } = await openWithIssuer()
    const repeat: Change = async (rules, rule) => await rules.create(rule)
    expect([await changeDuring(repeat, joinWorker), workers().length]).toEqual(['ok', 1])
  })
})
