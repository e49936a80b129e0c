import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import { createJwtSigner } from '../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import {
  admitsJobsOfStrangers,
  checkGitHubEvent,
} from '../../../packages/manager/src/nodes/join-rules/github-events.ts'
import { buildSetJoinRuleCommands } from '../../../packages/manager/src/operations/nodes/join-rule-operations.ts'
import { emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import {
  type JoinRuleEvent,
  joinRulesStatePart,
} from '../../../packages/manager/src/state/parts/identity/join-rules.ts'
import { BASE, BUILDS, clusterWith, ISSUER, MANAGER, signer } from '../../cluster/support/join-rule-rig.ts'

const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n

/** Returns the same JWT with the other valid form of its ECDSA signature. */
function withOtherSignature(jwt: string): string {
  const at = jwt.lastIndexOf('.') + 1
  const hex = Buffer.from(jwt.slice(at), 'base64url').toString('hex')
  const s = (P256_ORDER - BigInt(`0x${hex.slice(64)}`)).toString(16).padStart(64, '0')
  return jwt.slice(0, at) + Buffer.from(hex.slice(0, 64) + s, 'hex').toString('base64url')
}

describe('a join rule', () => {
  it('takes a JWK Set that also has keys of unknown kinds, and none that has a secret key', async () => {
    await using bed = createTestbed()
    const { keys } = JSON.parse(signer.keys) as { readonly keys: readonly object[] }
    const ruleWith = (key: object) => ({ ...BUILDS, keys: JSON.stringify({ keys: [key, ...keys] }) })
    const { manager, open, workers } = await clusterWith(bed, ruleWith({ kty: 'FUTURE', pub: 'AAAA' }))
    expect([(await open('a')).id]).toEqual(workers())
    for (const secret of [
      { kty: 'oct', k: 'AAAA' },
      { kty: 'AKP', priv: 'AAAA' },
    ])
      await expect(manager.joinRules.create(ruleWith(secret))).rejects.toThrowCode('USAGE')
  })

  it('refuses a JWK Set that has its member keys twice, because readers disagree on which counts', async () => {
    await using bed = createTestbed()
    const { manager } = await clusterWith(bed, BUILDS)
    const keys = signer.keys.replace('{', '{"keys":[],')
    await expect(manager.joinRules.create({ ...BUILDS, name: 'twice', keys })).rejects.toThrow(
      'the JWK Set is not JSON: a member appears twice',
    )
  })

  it.each([
    ['Buildkite', { organization_slug: 'mill', pipeline_slug: 'shop' }],
    ['Bitbucket', { repositoryUuid: '{7c1d}' }],
  ])('admits one node for each JWT of %s, which has no jti', async (_name, claims) => {
    await using bed = createTestbed()
    const { open, jwtWith, refusalOf, workers } = await clusterWith(bed, { ...BASE, name: 'ci', claims })
    const jwt = jwtWith({ ...claims, jti: undefined })
    await open('a', () => jwt)
    expect([await refusalOf(() => jwt), await refusalOf(() => withOtherSignature(jwt))]).toEqual(['reused', 'reused'])
    await open('b', () => jwtWith({ ...claims, jti: undefined }))
    expect(workers()).toHaveLength(2)
  })

  it('with keys takes an issuer that is no URL', async () => {
    await using bed = createTestbed()
    const { open, jwtWith, workers } = await clusterWith(bed, { ...BUILDS, issuer: 'kubernetes.default.svc' })
    const node = await open('a', () => jwtWith({ iss: 'kubernetes.default.svc' }))
    expect(workers()).toEqual([node.id])
  })

  it('admits a node after the issuer has failed once', async () => {
    let failures = 1
    const server = createServer(({ url }, response) => {
      const document = url === '/keys' ? signer.keys : JSON.stringify({ issuer, jwks_uri: `${issuer}/keys` })
      response.writeHead(failures-- > 0 ? 503 : 200).end(document)
    })
    const issuer = `http://${await listenForTest(server)}`
    await using bed = createTestbed()
    const { open, jwtWith, workers, nodeEvents } = await clusterWith(bed, {
      name: 'a',
      issuer,
      githubRepositoryId: '4711',
    })
    const opening = open('a', () => jwtWith({ iss: issuer }))
    await until('the join has failed', () => nodeEvents.find(({ event }) => event === 'join-failed') ?? null)
    await bed.advance(6000)
    expect([(await opening).id]).toEqual(workers())
    expect(nodeEvents[0]).toMatchObject({ event: 'join-failed', code: 'JOIN_DELAYED' })
  })

  it('tells the operator which issuer or claim has arrived, and lets a stranger cause few events', async () => {
    await using bed = createTestbed()
    const { open, jwtWith, refusalOf, events } = await clusterWith(bed, BUILDS)
    const messages = (): readonly string[] =>
      events.flatMap((one) => (one.event === 'join-refused' ? [one.message] : []))
    await refusalOf(() => jwtWith({ repository_id: '815' }))
    expect(messages()).toEqual(['the claim repository_id of the JWT is "815", and the rule needs "4711"'])
    const stranger = createJwtSigner()
    expect(await refusalOf(() => jwtWith({ iss: 'https://other.example' }, {}, stranger))).toBe('issuer')
    for (const digit of '12345')
      await expect(open('a', () => jwtWith({ iss: `\n${digit.repeat(5000)}` }, {}, stranger))).rejects.toThrow()
    expect(messages()).toEqual([
      expect.stringContaining('"https://other.example"'),
      expect.stringMatching(/^.{200,300}$/),
    ])
  })

  it('for GitHub refuses the events that a stranger can cause, unless it names the event', async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, refusalOf, workers } = await clusterWith(bed, BUILDS)
    for (const name of ['pull_request_target', 'workflow_run', 'issue_comment', 'an_event_of_the_future'])
      expect(await refusalOf(() => jwtWith({ event_name: name }))).toBe('event')
    await open('a', () => jwtWith({ event_name: 'push' }))
    await manager.joinRules.create({ ...BASE, name: 'by-sub', claims: { sub: 'repo:ada/shop' } })
    expect(await refusalOf(() => jwtWith({ event_name: 'issues' }), { rule: 'by-sub' })).toBe('event')
    const claims = { event_name: 'pull_request_target' }
    await manager.joinRules.create({ ...BUILDS, name: 'forks', claims })
    await open('b', () => jwtWith(claims), { rule: 'forks' })
    expect([workers().length, (await manager.status()).cluster?.warnings]).toEqual([2, []])
  })

  it.each([
    { workflow_ref: 'ada/shop/.github/workflows/deploy.yml@refs/heads/main' },
    { environment: 'production' },
    { sub: 'repo:ada/shop:environment:production' },
  ])('for GitHub that names %o admits every event, and has a warning', async (claims) => {
    await using bed = createTestbed()
    const { manager, open, jwtWith } = await clusterWith(bed, { ...BUILDS, claims })
    await open('a', () => jwtWith({ ...claims, event_name: 'workflow_run' }))
    expect(manager.joinRules.list()[0]?.warnings).toEqual([expect.stringContaining('with the claim event_name')])
    expect((await manager.status()).cluster?.warnings).toMatchObject([{ kind: 'join-rules-open' }])
  })

  it('for GitHub that release 0.3 has stored keeps admitting those events, and counts as open', () => {
    const sample = new URL('../../vectors/cluster/join-rules-0.4.json', import.meta.url)
    const { events } = JSON.parse(readFileSync(sample, 'utf8')) as { readonly events: readonly JoinRuleEvent[] }
    const rules = events.flatMap((event) => (event.type === 'join-rule-set' ? [event.rule] : []))
    expect(rules.map(admitsJobsOfStrangers)).toEqual([true, false])
    const [stored, checked] = rules.map((rule) => () => {
      checkGitHubEvent(rule, 'workflow_run')
    })
    expect(stored).not.toThrow()
    expect(checked).toThrowCode('JOIN_JWT_REJECTED')
    const { initial, evolve, history } = joinRulesStatePart
    expect([...history(events.reduce(evolve, initial))]).toEqual(expect.arrayContaining([...events]))
  })

  it('for a workflow that release 0.4 has stored keeps its check of events when it is created again', () => {
    const claims = { repository_id: '4711', environment: 'production' }
    const rule = { name: 'deploy', issuer: ISSUER, claims, maxNodes: 100, createdAt: 1 }
    const event = { type: 'join-rule-set', rule: { ...rule, checksGitHubEvent: true } } as const
    const state = evolveCluster(emptyCluster, { part: 'joinRules', event })
    expect(buildSetJoinRuleCommands(state, rule)).toEqual([])
    expect(buildSetJoinRuleCommands(state, { ...rule, maxNodes: 3 })).toMatchObject([
      { command: { rule: { maxNodes: 3, checksGitHubEvent: true } } },
    ])
  })

  it('is created with a warning for each unusable file, and for each option that a second call resets', async () => {
    await using bed = createTestbed()
    const { joinRules } = await bed.openManager(MANAGER)
    const rule = { name: 'pods', issuer: ISSUER, kubernetes: 'jobs/runner' }
    const [caFile, tokenFile] = [join(tempDir(), 'ca.pem'), join(tempDir(), 'token')]
    const warningsOf = async (more: object) => (await joinRules.create({ ...rule, ...more })).warnings?.join('\n')
    expect(await warningsOf({ caFile, tokenFile })).toMatch(/CA file does not exist.*\n.*token file does not exist/)
    writeFileSync(caFile, 'text')
    writeFileSync(tokenFile, signer.sign({ iss: ISSUER }), { mode: 0o600 })
    expect(await warningsOf({ caFile, tokenFile, maxNodes: 3 })).toMatch(/^.*does not hold a certificate.*$/)
    expect(await warningsOf({ tokenFile })).toMatch(/^.*--max-nodes.*\n.*--issuer-ca-file.*$/)
    expect(await warningsOf({ tokenFile })).toBeUndefined()
  })
})

describe('a refused join token', () => {
  it('is an event with its reason and its id, and all unknown tokens cause one event in 10 seconds', async () => {
    await using bed = createTestbed()
    const { manager, events } = await clusterWith(bed, BUILDS)
    const open = async (directory: string, token: string) =>
      await bed.openNode({ directory, managers: [MANAGER.listen], token })
    const create = async (lifetimeMs = 60_000) => await manager.tokens.create({ role: 'worker', lifetimeMs })
    const [used, revoked, expired] = [await create(), await create(), await create(1000)]
    await open('a', used.token)
    await manager.tokens.revoke(revoked.id)
    await bed.advance(2000)
    const guesses = ['1', '2', '3'].map((digit) => used.token.slice(0, -25) + digit.repeat(25))
    for (const token of [used.token, used.token, revoked.token, expired.token, ...guesses])
      await expect(open('b', token)).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
    expect(events.filter(({ event }) => event === 'join-refused')).toMatchObject([
      { rule: null, reason: 'token-used-up', tokenId: used.id },
      { reason: 'token-revoked', tokenId: revoked.id },
      { reason: 'token-expired', tokenId: expired.id },
      { reason: 'token-unknown' },
    ])
  })
})
