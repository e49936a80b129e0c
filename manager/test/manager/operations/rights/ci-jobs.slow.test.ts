import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type NewJoinRule, type RuleJoinOptions } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { connectManager, parseAddress } from 'leastwise/operator'
import { describe, expect, it, onTestFinished } from 'vitest'
import { jobClaims, podClaims } from '../../../../../test/support/jwt-issuer.ts'
import { sendCall } from '../../../../packages/operator/src/client.ts'
import { BASE, BUILDS, ISSUER, PODS, signer } from '../../../cluster/support/join-rule-rig.ts'
import { answerOf, operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

const DEPLOY = { ...BASE, name: 'deploy', githubRepositoryId: '4711', operator: true }

async function openWithRule(limits: Partial<NewJoinRule> = { zone: 'api' }, options: { readonly url?: string } = {}) {
  const rig = await openOperatorRig(options)
  const { cluster, audience } = await rig.manager.joinRules.create({ ...DEPLOY, ...limits })
  const newJwt = (claims: object = {}): string => signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...claims })
  const logIn = async (jwt = newJwt(), more: Partial<RuleJoinOptions> = {}) =>
    await connectManager({
      address: options.url ?? rig.address,
      join: { cluster, rule: 'deploy', jwt: () => jwt, ...more },
    })
  return { ...rig, cluster, newJwt, logIn }
}

describe('a CI job with a join rule for operators', { timeout: 60_000 }, () => {
  it("is one operator of the rule's zone for an hour, until the rule is removed", async () => {
    const { manager, newJwt, logIn } = await openWithRule()
    const jwt = newJwt({ sub: 'repo:shop' })
    const [job, again] = await Promise.all([logIn(jwt), logIn(jwt), logIn(jwt)])
    expect(await job.secrets.create({ name: 'key', value: 'a' })).toMatchObject({ zones: ['api'] })
    await expect(again.tokens.create({ role: 'manager' })).rejects.toThrowCode('NOT_ALLOWED')
    expect(manager.operators.list()).toMatchObject([{ name: 'repo:shop', zone: 'api', rule: 'deploy' }])
    expect(manager.operators.list()[0]?.notAfter).toBeLessThanOrEqual(Date.now() + 3_600_000)
    const records = []
    for await (const record of job.audit()) records.push(record)
    expect(records.find(({ operation }) => operation === 'operator/join')?.targets).toMatchObject([
      { name: 'repo:shop', rule: 'deploy', zone: 'api' },
    ])
    await manager.joinRules.remove('deploy')
    await expect(job.status()).rejects.toThrowCode('PEER_UNKNOWN')
    await expect(logIn()).rejects.toThrowCode('OPERATOR_REFUSED')
  })

  it("can be read-only, and can connect to the manager's URL", async () => {
    const server = createServer().listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/leastwise`
    const { manager, logIn } = await openWithRule({ readOnly: true }, { url })
    manager.http.attach(server)
    await expect((await logIn()).secrets.create({ name: 'key', value: 'a' })).rejects.toThrowCode('NOT_ALLOWED')
  })

  it('runs several commands with one JWT file, also with a byte order mark', async () => {
    const { address, cluster, data, newJwt, newPath } = await openWithRule()
    const [file, text] = [newPath(), `\uFEFF${newJwt()}\r\n`]
    const flags = ['--manager', address, '--cluster', cluster, '--rule', 'deploy', '--jwt-file', file, '--json']
    writeFileSync(file, text, 'utf16le')
    expect((await operate(['secret', 'ls', ...flags])).stderr).toContain('the JWT file is not UTF-8')
    writeFileSync(file, text)
    for (const name of ['first', 'second'])
      expect(answerOf(await operate(['secret', 'create', name, ...flags], 'birch'))).toMatchObject({ zones: ['api'] })
    expect(refusalCode(await operate(['secret', 'ls', '--data', data, ...flags.slice(2)]))).toBe('USAGE')
    expect((await operate(['operator', 'ls', '--data', data])).stdout).toMatch(/zone:api +rule:deploy/)
  })

  it('never shares the rights of an operator with the same name', async () => {
    const { issue, newJwt, logIn } = await openWithRule()
    await issue('admin')
    await expect((await logIn(newJwt({ sub: 'admin' }))).ca.crl()).rejects.toThrowCode('NOT_ALLOWED')
    await logIn(newJwt({ sub: 'later' }))
    await (await issue('later')).ca.crl()
  })

  it('is refused for other claims, for a rule of workers, and after its removal', async () => {
    const { manager, events, cluster, newJwt, logIn, newPath } = await openWithRule()
    await manager.joinRules.create(BUILDS)
    const removed = newJwt({ sub: 'removed' })
    await logIn(removed)
    await manager.operators.remove('removed')
    const hidden = /^the manager has refused the JWT; [^\d]*$/
    await expect(logIn(newJwt({ repository_id: '1' }))).rejects.toThrow(hidden)
    await expect(logIn(newJwt({ event_name: 'pull_request_target' }))).rejects.toThrow(hidden)
    await expect(logIn(newJwt(), { rule: 'builds' })).rejects.toThrow(hidden)
    await expect(logIn(removed)).rejects.toThrowCode('JOIN_JWT_REJECTED')
    const join = { cluster, rule: 'deploy', jwt: () => newJwt() }
    await expect(openAgent({ directory: newPath(), managers: [manager.address], join })).rejects.toThrowCode(
      'JOIN_JWT_REJECTED',
    )
    expect(events.flatMap((one) => (one.event === 'join-refused' ? one.reason : []))).toEqual([
      'claims',
      'event',
      'rule-unknown',
      'banned',
      'rule-unknown',
    ])
  })

  it('obtains no JWT for a manager of another cluster', async () => {
    const [{ cluster }, { logIn }] = [await openWithRule(), await openWithRule()]
    await expect(logIn('', { cluster, jwt: () => expect.unreachable() })).rejects.toThrowCode('MANAGER_UNTRUSTED')
  })

  it('replaces the oldest job of a full rule', async () => {
    const { logIn } = await openWithRule({ zone: 'api', maxNodes: 2 })
    const jobs = [await logIn(), await logIn(), await logIn()]
    expect(await Promise.all(jobs.map(async (job) => await outcomeOf(job.status())))).toEqual([
      'PEER_UNKNOWN',
      'ok',
      'ok',
    ])
  })

  it('ends with its tokens when the maker of its rule is revoked', async () => {
    const { manager, issue, logIn } = await openWithRule()
    await (await issue('maker')).joinRules.create({ ...DEPLOY, name: 'second', zone: 'api' })
    const job = await logIn(undefined, { rule: 'second' })
    const { id } = await job.tokens.create({ role: 'worker' })
    expect((await manager.operators.revoke('maker')).credentials).toMatchObject([{ id: 'second' }, { id }])
    await expect(job.status()).rejects.toThrowCode('PEER_UNKNOWN')
  })
})

describe('a join rule for operators', { timeout: 60_000 }, () => {
  it('needs exactly one limit, and cannot become a rule for workers', async () => {
    const { manager } = await openWithRule()
    for (const more of [
      {},
      { zone: 'api', readOnly: true },
      { operator: false, readOnly: true },
      { zone: 'api', labels: { a: 'b' } },
    ])
      await expect(manager.joinRules.create({ ...DEPLOY, name: 'new', ...more })).rejects.toThrowCode('USAGE')
    for (const more of [{ zone: 'api', operator: false }, { readOnly: true }])
      await expect(manager.joinRules.create({ ...DEPLOY, ...more })).rejects.toThrowCode('JOIN_RULE_EXISTS')
  })

  it('opens no operation and no large request to a caller without a certificate', async () => {
    const { address } = await openWithRule()
    const stranger = { address: parseAddress(address), anonymous: { rejectUnauthorized: false } }
    const send = async (path: string, body = {}) => await outcomeOf(sendCall(stranger, { path, body }))
    for (const path of ['status', 'events', 'login/../status', 'login/cluster?/status'])
      expect(await send(path)).toMatch(/^PEER_/)
    expect(await send('login/identity', { jwt: 1 })).toBe('USAGE')
    expect(await send('login/identity', { jwt: 'a'.repeat(330_000) })).toBe('OPERATOR_REFUSED')
  })
})

describe.each([
  ['a JWT', BUILDS, (_: string) => ({})],
  ['a pod', { ...PODS, zone: 'ci' }, podClaims],
])('%s that fits a rule for workers and a rule for operators', { timeout: 60_000 }, (_, rule, claimsOf) => {
  async function openWithBothRules() {
    const { manager, cluster, newJwt, logIn, newPath } = await openWithRule()
    await manager.joinRules.create(rule)
    await manager.joinRules.create({ ...rule, name: 'operators', operator: true })
    const asWorker = async (jwt: string) => {
      const join = { cluster, rule: rule.name, jwt: () => jwt }
      const agent = await openAgent({ directory: newPath(), managers: [manager.address], join })
      onTestFinished(agent.close)
      return agent
    }
    const asOperator = async (jwt: string) => await logIn(jwt, { rule: 'operators' })
    return { manager, asWorker, asOperator, jwt: newJwt(claimsOf('one')), other: newJwt(claimsOf('two')) }
  }

  it('cannot become an operator after its node is removed', async () => {
    const { manager, asWorker, asOperator, jwt, other } = await openWithBothRules()
    await manager.nodes.evict((await asWorker(jwt)).id)
    await expect(asOperator(jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
    await asWorker(other)
    await asOperator(other)
  })

  it('cannot join after its operator is removed', async () => {
    const { manager, asWorker, asOperator, jwt, other } = await openWithBothRules()
    await asOperator(jwt)
    await manager.operators.remove(manager.operators.list()[0]!.id)
    await expect(asWorker(jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
    await asWorker(other)
  })

  it('stays an operator after it has removed its own node', async () => {
    const { asWorker, asOperator, jwt } = await openWithBothRules()
    await (await asOperator(jwt)).nodes.evict((await asWorker(jwt)).id)
    expect(await (await asOperator(jwt)).secrets.create({ name: 'key', value: 'a' })).toMatchObject({ name: 'key' })
  })
})

it('a reusable JWT cannot become an operator after its second node is removed', { timeout: 60_000 }, async () => {
  const { manager, cluster, newJwt, logIn, newPath } = await openWithRule()
  await manager.joinRules.create({ ...BUILDS, reusableJwts: true })
  await manager.joinRules.create({ ...BUILDS, name: 'operators', operator: true })
  const jwt = newJwt({})
  const options = { managers: [manager.address], join: { cluster, rule: BUILDS.name, jwt: () => jwt } }
  onTestFinished((await openAgent({ ...options, directory: newPath() })).close)
  const second = await openAgent({ ...options, directory: newPath() })
  onTestFinished(second.close)
  await manager.nodes.evict(second.id)
  await expect(logIn(jwt, { rule: 'operators' })).rejects.toThrowCode('JOIN_JWT_REJECTED')
  await logIn(newJwt({}), { rule: 'operators' })
})
