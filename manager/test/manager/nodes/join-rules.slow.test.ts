import { readFileSync } from 'node:fs'
import type { NewJoinRule } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { createJwtSigner, podClaims } from '../../../../test/support/jwt-issuer.ts'
import {
  countJoinRuleNodes,
  type JoinRuleEvent,
  joinRulesStatePart,
  withoutJoinRuleNode,
} from '../../../packages/manager/src/state/parts/identity/join-rules.ts'
import {
  BASE,
  BUILDS,
  clusterWith,
  HOUR_MS,
  ISSUER,
  MANAGER,
  MINUTE_MS,
  PODS,
  signer,
} from '../../cluster/support/join-rule-rig.ts'

describe('joining a cluster with a JWT and a join rule', () => {
  it('the node becomes a temporary worker that runs tasks, renews its certificate with new JWTs, and leaves the cluster when closed', async () => {
    await using bed = createTestbed()
    const { manager, open, workers, nodeEvents } = await clusterWith(bed, BUILDS)
    const node = await open('a')
    node.run(() => ({ message: 'built' }))
    const joinRule = { name: 'builds', subject: 'repo:ada/shop' }
    expect(manager.nodes.inspect(node.id)).toMatchObject({ zone: 'ci', removeAfterMs: 10 * MINUTE_MS, joinRule })
    await expect(manager.nodes.promote(node.id)).rejects.toThrow(/temporary/)
    await bed.advance(5 * HOUR_MS)
    expect(nodeEvents.filter(({ event }) => event === 'renewal-failed')).toEqual([])
    const leftMs = (manager.nodes.inspect(node.id).notAfter ?? 0) - bed.now()
    expect([leftMs > 0, leftMs <= HOUR_MS]).toEqual([true, true])
    const { id } = await manager.tasks.create({ zone: 'ci', spec: {} })
    expect(await manager.tasks.ended(id)).toMatchObject({ message: 'built' })
    expect(manager.joinRules.list()).toMatchObject([{ name: 'builds', nodes: 1, claims: { repository_id: '4711' } }])
    await node.close()
    expect([await node.closed, workers(), manager.joinRules.list()[0]?.nodes]).toEqual(['closed', [], 0])
  })

  it('the manager refuses every invalid JWT with the same error code, and reports the specific reason to operators', async () => {
    await using bed = createTestbed()
    const { jwtWith, refusalOf, workers, events } = await clusterWith(bed, BUILDS)
    const seconds = (): number => Math.floor(bed.now() / 1000)
    const cases: readonly (readonly [string, () => string])[] = [
      ['issuer', () => jwtWith({ iss: `${ISSUER}/` })],
      ['algorithm', () => jwtWith({}, { alg: 'none' })],
      ['algorithm', () => jwtWith({}, { alg: 'HS256' })],
      ['expired', () => jwtWith({ exp: seconds() - 1 })],
      ['not-yet-valid', () => jwtWith({ iat: seconds() + 120 })],
      ['not-yet-valid', () => jwtWith({ nbf: seconds() + 120 })],
      ['lifetime', () => jwtWith({ exp: seconds() + 86_460 })],
      ['malformed', () => jwtWith({ exp: undefined })],
      ['malformed', () => jwtWith({ sub: 7 })],
      ['signature', () => jwtWith({}, {}, createJwtSigner('one'))],
      ['key-unknown', () => jwtWith({}, {}, createJwtSigner('two'))],
      ['claims', () => jwtWith({ repository_id: '47110' })],
      ['claims', () => jwtWith({ repository_id: ['4711'] })],
      ['instance-missing', () => jwtWith({ 'kubernetes.io': { namespace: 'jobs' } })],
    ]
    for (const [reason, jwt] of cases) expect(await refusalOf(jwt)).toBe(reason)
    expect(await refusalOf(jwtWith, { rule: 'other' })).toBe('rule-unknown')
    expect([workers(), events]).toMatchObject([[], [{ event: 'join-refused', rule: null }]])
  })

  it('the manager reports up to 16 different refused joins per reason in 10 seconds, and does not report an identical refusal twice', async () => {
    await using bed = createTestbed()
    const { open, jwtWith, reasons } = await clusterWith(bed, { ...BUILDS, claims: { ref: 'refs/heads/main' } })
    const refuse = async (jwt: string): Promise<void> => {
      await expect(open('refused', () => jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
    }
    const ref = 'refs/heads/main'
    for (const claims of [{}, {}, { ref, repository_id: '1' }]) await refuse(jwtWith(claims))
    expect(reasons()).toEqual(['claims', 'claims'])
    const used = Array.from({ length: 17 }, () => jwtWith({ ref }))
    for (const jwt of used) await (await open('a', () => jwt)).close()
    await bed.advance(10_000)
    for (const jwt of used) await refuse(jwt)
    expect(reasons().filter((reason) => reason === 'reused')).toHaveLength(16)
  })

  it('a node obtains a JWT only after verifying the manager, and does not send a JWT that is oversized or has the wrong audience', async () => {
    await using bed = createTestbed()
    const { open, jwtWith, reasons } = await clusterWith(bed, BUILDS)
    const fail = (): string => {
      throw new Error('no JWT')
    }
    for (const jwt of [() => jwtWith({ aud: 'vault' }), () => jwtWith({ more: 'x'.repeat(13_000) }), () => '', fail])
      await expect(open('a', jwt)).rejects.toThrowCode('JOIN_JWT_UNUSABLE')
    await expect(open('a', fail, { cluster: '1'.repeat(50) })).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    await expect(open('a', fail, { cluster: 'digest' })).rejects.toThrowCode('TOKEN_MALFORMED')
    await expect(open('a', fail, { jwtFile: '/run/join/token' })).rejects.toThrow(TypeError)
    expect(reasons()).toEqual([])
  })

  it('the manager refuses a reused JWT id (jti), even in a different JWT, under another join rule, or after a manager restart', async () => {
    await using bed = createTestbed()
    const { manager, openManager, open, jwtWith, refusalOf } = await clusterWith(bed, BUILDS)
    const jwt = jwtWith({ jti: 'job-1' })
    const node = await open('a', () => jwt)
    expect(await refusalOf(() => jwt)).toBe('reused')
    expect(await refusalOf(() => jwtWith({ jti: 'job-1' }))).toBe('reused')
    await node.close()
    await manager.joinRules.remove('builds')
    await manager.joinRules.create({ ...BUILDS, name: 'again' })
    await manager.close()
    await openManager()
    expect(await refusalOf(() => jwt, { rule: 'again' })).toBe('reused')
  })

  it('a Kubernetes pod can have only one cluster node at a time, and needs a newer JWT to join again', async () => {
    await using bed = createTestbed()
    const { open, pod, refusalOf, workers } = await clusterWith(bed, { ...PODS, maxNodes: 2 })
    const first = pod('p1')()
    const racing = await Promise.allSettled(['a', 'b', 'c'].map(async (name) => await open(name, () => first)))
    const [node, ...others] = racing.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
    expect([workers(), others]).toEqual([[node?.id], []])
    expect(await refusalOf(pod('p1'))).toBe('instance-has-node')
    await node?.close()
    expect(await refusalOf(() => first)).toBe('reused')
    bed.disconnect(await open('d', pod('p1')))
    await open('e', pod('p2'))
    expect(await refusalOf(pod('p3'))).toBe('rule-full')
    await bed.advance(12 * MINUTE_MS)
    expect(workers()).toHaveLength(1)
    await open('f', pod('p1'))
  })

  it('evicting a node bans its pod until the join rule is removed, and removing the rule evicts all nodes that joined by that rule', async () => {
    await using bed = createTestbed()
    const { manager, open, pod, refusalOf, workers } = await clusterWith(bed, PODS)
    const banned = await open('a', pod('p1'))
    await manager.nodes.evict(banned.id)
    expect(await banned.closed).toBe('evicted')
    await bed.advance(50 * HOUR_MS)
    expect(await refusalOf(pod('p1'))).toBe('banned')
    const other = await open('b', pod('p2'))
    await manager.joinRules.remove('pods')
    expect([await other.closed, workers(), manager.joinRules.list()]).toEqual(['evicted', [], []])
    expect(await refusalOf(pod('p3'))).toBe('rule-unknown')
    await expect(manager.joinRules.remove('pods')).rejects.toThrowCode('JOIN_RULE_UNKNOWN')
    await manager.joinRules.create(PODS)
    await open('a', pod('p1'))
  })

  it.each([
    ['pod', PODS, podClaims('p1'), podClaims('p2')],
    ['subject', BUILDS, {}, { sub: 'repo:ada/other' }],
  ])(
    'a node cannot renew its certificate with the JWT of another %s, and is evicted when the certificate expires',
    async (_what, rule, own, other) => {
      await using bed = createTestbed()
      const { open, jwtWith, reasons } = await clusterWith(bed, rule)
      let claims = own
      const node = await open('a', () => jwtWith(claims))
      claims = other
      for (let minutes = 0; minutes < 70; minutes += 5) await bed.advance(5 * MINUTE_MS)
      expect(new Set(reasons())).toEqual(new Set(['other-instance']))
      expect(await node.closed).toBe('evicted')
      expect((await open('a', () => jwtWith(own))).id).not.toBe(node.id)
    },
  )

  it('a node without a JWT can neither renew its certificate nor recover its identity', async () => {
    await using bed = createTestbed()
    const { manager, open } = await clusterWith(bed, BUILDS)
    const node = await open('a')
    const { serial } = manager.nodes.inspect(node.id)
    const connect = bed.disconnect(node)
    const closing = node.close()
    await bed.advance(MINUTE_MS)
    await closing
    connect()
    const codes: string[] = []
    await bed.openNode({
      directory: 'a',
      managers: [MANAGER.listen],
      onEvent: (event) => (event.event === 'renewal-failed' ? codes.push(event.code) : 0),
    })
    for (let minutes = 0; minutes < 65; minutes += 5) await bed.advance(5 * MINUTE_MS)
    expect(codes).toContain('JOIN_JWT_REJECTED')
    expect([manager.nodes.inspect(node.id).serial, manager.nodes.waiting()]).toEqual([serial, []])
  })

  it('a root rotation keeps existing nodes, names the affected join rule in its result, and changes the CA digest needed to join', async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, workers } = await clusterWith(bed, BUILDS)
    const node = await open('a')
    expect(await manager.root.rotate({ tokenOverlapMs: 0 })).toMatchObject({ joinRules: ['builds'] })
    await bed.advance(HOUR_MS)
    expect([manager.root.status().phase, workers()]).toEqual(['idle', [node.id]])
    await expect(open('b')).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    await open('b', jwtWith, { cluster: manager.joinRules.list()[0]?.cluster ?? '' })
  })
})

describe('a join rule', () => {
  it('a rule is refused if it would accept any account of the issuer, or if its issuer, claims, keys or file path are invalid', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager(MANAGER)
    const privateKeys = signer.keys.replace('"kid"', '"d":"AAAA","kid"')
    const rules: readonly NewJoinRule[] = [
      { ...BASE, name: 'a' },
      { ...BASE, name: 'a', claims: { ref: 'main' } },
      { ...BASE, name: 'a', claims: { sub: '' } },
      { ...BASE, name: 'a', gitlabProjectId: '88', claims: { ref: 'refs/heads/main' } },
      { ...BUILDS, claims: { ref: 'main' } },
      { ...BUILDS, claims: { repository_id: '1' } },
      { ...BUILDS, githubRepositoryId: 'ada/shop' },
      { ...BUILDS, kubernetes: 'jobs/runner' },
      { ...PODS, kubernetes: 'runner' },
      { ...PODS, name: 'A b' },
      ...['http://issuer.invalid', `${ISSUER}?a`, 'issuer.invalid'].map((issuer) => ({
        name: 'a',
        issuer,
        kubernetes: 'a/b',
      })),
      { ...PODS, issuer: `${ISSUER} ` },
      { ...BASE, name: 'a', claims: { pipeline_slug: 'shop' } },
      { ...PODS, issuer: `${ISSUER}/.well-known/openid-configuration` },
      { ...PODS, claims: { iss: `${ISSUER}/other` } },
      { ...PODS, keys: privateKeys },
      { ...PODS, keys: '{"keys":[]}' },
      { ...PODS, maxNodes: 0 },
      { name: 'a', issuer: ISSUER, kubernetes: 'jobs/runner', caFile: 'ca.pem' },
    ]
    for (const rule of rules) await expect(manager.joinRules.create(rule)).rejects.toThrowCode('USAGE')
    expect(manager.joinRules.list()).toEqual([])
  })

  it("calling joinRules.create again can replace the rule's keys, but cannot change the rule's claims", async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, refusalOf } = await clusterWith(bed, BUILDS)
    await open('a')
    const next = createJwtSigner()
    expect(await manager.joinRules.create({ ...BUILDS, keys: next.keys })).toMatchObject({ nodes: 1 })
    expect(await refusalOf(jwtWith)).toBe('key-unknown')
    await open('b', () => jwtWith({}, {}, next))
    const wider = manager.joinRules.create({ ...BUILDS, githubRepositoryId: '1' })
    await expect(wider).rejects.toThrowCode('JOIN_RULE_EXISTS')
  })

  it('stored join rule events can be replayed, and the record of a pod or CI job is kept while the pod or job has a node or is banned', () => {
    const sample = new URL('../../vectors/cluster/join-rules.json', import.meta.url)
    const { events } = JSON.parse(readFileSync(sample, 'utf8')) as { readonly events: readonly JoinRuleEvent[] }
    const { initial, evolve, decide, history } = joinRulesStatePart
    const state = events.reduce(evolve, initial)
    expect([state.rules.size, countJoinRuleNodes(state, 'pods'), state.instances.size]).toEqual([1, 1, 2])
    expect([...history([...history(state)].reduce(evolve, initial))]).toEqual([...history(state)])
    const forget = { type: 'forget-ended', now: Date.UTC(2030, 0) } as const
    expect(decide(state, forget)).toEqual([])
    const left = withoutJoinRuleNode(state, 'n1')
    expect(decide(left, { ...forget, now: 1_798_000_000_000 + 24 * HOUR_MS })).toEqual([])
    expect(decide(left, forget).reduce(evolve, left).instances.size).toBe(1)
  })
})
