import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, type NodeEvent, openManager, openNode, restoreManager } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { createJwtSigner, jobClaims, podClaims } from '../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import {
  BUILDS,
  clusterWith,
  HOUR_MS,
  ISSUER,
  MANAGER,
  MINUTE_MS,
  PODS,
  signer,
} from '../../cluster/support/join-rule-rig.ts'

const forADay = (bed: Testbed): object => ({ exp: Math.floor(bed.now() / 1000) + 86_000 })

function writeJwt(jwt: string): string {
  const file = join(tempDir(), 'token')
  writeFileSync(file, jwt, { mode: 0o600 })
  return file
}

/** Moves the clock by up to ten minutes, until the condition holds. A join needs real time between the steps. */
async function advanceUntil(bed: Testbed, isSo: () => boolean): Promise<void> {
  for (let step = 0; step < 120 && !isSo(); step += 1) {
    await bed.advance(MINUTE_MS / 12)
    await pause(50)
  }
  expect(isSo()).toBe(true)
}

describe('an identity that a directory already has', () => {
  it('is replaced if the rule, the subject or the pod differs, and its node is removed', async () => {
    await using bed = createTestbed()
    const { manager, cluster, jwtWith, workers } = await clusterWith(bed, { ...BUILDS, maxNodes: 1 })
    await manager.joinRules.create({ ...BUILDS, name: 'tests', zone: 'tests' })
    const run = async (rule: string, claims: object = {}) => {
      const jwtFile = writeJwt(jwtWith(claims))
      await using node = await bed.openNode({
        directory: 'a',
        managers: [MANAGER.listen],
        join: { cluster, rule, jwtFile },
      })
      expect(workers()).toEqual([node.id])
      return manager.nodes.inspect(node.id)
    }
    const first = await run('builds')
    expect((await run('builds')).id).toBe(first.id)
    await expect(run('builds', { sub: 'repo:eve/x', repository_id: '1' })).rejects.toThrowCode('JOIN_JWT_REJECTED')
    expect((await run('builds')).id).toBe(first.id)
    const others = [await run('builds', podClaims('p1')), await run('builds', podClaims('p2')), await run('tests', {})]
    expect(new Set([first, ...others].map(({ id }) => id)).size).toBe(4)
    expect(others.map(({ zone }) => zone)).toEqual(['ci', 'ci', 'tests'])
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'office' })
    const byToken = await bed.openNode({ directory: 'a', managers: [MANAGER.listen], token })
    expect(manager.nodes.inspect(byToken.id).zone).toBe('office')
  })

  it("from a token is replaced if it is temporary, used if it has the rule's zone, and refused otherwise", async () => {
    await using bed = createTestbed()
    const { manager, open, nodeEvents } = await clusterWith(bed, BUILDS)
    const leaveIdentity = async (directory: string, terms: object): Promise<string> => {
      const { token } = await manager.tokens.create({ role: 'worker', ...terms })
      await using node = await bed.openNode({ directory, managers: [MANAGER.listen], token })
      return node.id
    }
    await leaveIdentity('temporary', { zone: 'prod', removeAfterMs: HOUR_MS })
    expect(manager.nodes.inspect((await open('temporary')).id).zone).toBe('ci')
    const same = await leaveIdentity('same', { zone: 'ci' })
    expect((await open('same')).id).toBe(same)
    expect(nodeEvents).toContainEqual(expect.objectContaining({ event: 'join-rule-unused', nodeId: same }))
    const other = await leaveIdentity('other', { zone: 'prod' })
    await expect(open('other')).rejects.toThrowCode('JOIN_RULE_MISMATCH')
    expect((await bed.openNode({ directory: 'other', managers: [MANAGER.listen] })).id).toBe(other)
  })

  it('is compared before the first session if no manager answers at the start', async () => {
    await using bed = createTestbed()
    const { manager, openManager: reopen, open, nodeEvents } = await clusterWith(bed, BUILDS)
    await manager.secrets.create({ name: 'db', value: 'heron' })
    await manager.secrets.grant('db', { zone: 'prod' })
    const directories = { temporary: { removeAfterMs: HOUR_MS }, other: {}, same: { zone: 'ci' }, leaving: {} }
    for (const [directory, terms] of Object.entries(directories)) {
      const { token } = await manager.tokens.create({ role: 'worker', zone: 'prod', ...terms })
      await (await bed.openNode({ directory, managers: [MANAGER.listen], token })).close()
    }
    await manager.close()
    const [temporary, other, same] = [await open('temporary'), await open('other'), await open('same')]
    await expect((await open('leaving')).leave()).rejects.toThrowCode('MANAGER_UNREACHABLE')
    const refusal = expect(other.closed).rejects.toThrowCode('JOIN_RULE_MISMATCH')
    const reads = Promise.allSettled([temporary.secrets.get('db'), other.secrets.get('db')])
    const formerId = temporary.id

    const again = await reopen()
    await advanceUntil(bed, () => again.nodes.list({ zone: 'ci', state: 'ready' }).length === 2)
    await refusal
    expect((await reads).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    expect([temporary.id === formerId, again.nodes.inspect(temporary.id).zone]).toEqual([false, 'ci'])
    expect(nodeEvents.filter(({ event }) => event === 'join-rule-unused')).toMatchObject([{ nodeId: same.id }])
  })

  it('is refused to a process of multiProcess with another rule, subject or token', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'm'), listen: '127.0.0.1:0' })
    const { cluster, audience } = await manager.joinRules.create(BUILDS)
    await manager.joinRules.create({ ...BUILDS, name: 'tests', zone: 'tests' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'ci' })
    const byRule = (rule: string, more: object = {}) => ({
      join: { cluster, rule, jwt: () => signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...more }) },
    })
    const openIn = (directory: string) => async (options: object) =>
      await openNode({ directory, managers: [manager.address], multiProcess: true, ...options })
    const [ofRule, ofToken] = [openIn(join(tempDir(), 'a')), openIn(join(tempDir(), 'b'))]
    await using holder = await ofRule(byRule('builds'))
    for (const options of [byRule('tests'), byRule('builds', { sub: 'repo:ada/other' }), { token }])
      await expect(ofRule(options)).rejects.toThrowCode('JOIN_RULE_MISMATCH')
    await using follower = await ofRule(byRule('builds'))
    expect(follower.id).toBe(holder.id)

    await using permanent = await ofToken({ token })
    await expect(ofToken(byRule('tests'))).rejects.toThrowCode('JOIN_RULE_MISMATCH')
    await using sameZone = await ofToken(byRule('builds'))
    expect(sameZone.id).toBe(permanent.id)
    await manager.close()
    await expect(ofToken(byRule('tests'))).rejects.toThrowCode('JOIN_RULE_MISMATCH')
  })

  it('is replaced if a rule of the same name in another cluster has given it', async () => {
    const directory = join(tempDir(), 'node')
    for (const name of ['staging', 'production']) {
      await using manager = await openManager({ directory: join(tempDir(), name), listen: '127.0.0.1:0' })
      const { cluster, audience } = await manager.joinRules.create(BUILDS)
      const jwtFile = writeJwt(signer.sign(jobClaims(ISSUER, audience, Date.now())))
      const options = { directory, managers: [manager.address], join: { cluster, rule: 'builds', jwtFile } }
      await using node = await openNode(options)
      await until('the node', () => manager.nodes.list({ id: node.id, state: 'ready' }).length === 1)
    }
  })
})

describe('a node of a join rule that has lost its identity', () => {
  it.each([
    ['pod', PODS, podClaims('p1')],
    ['job', BUILDS, {}],
  ])(
    'joins again with the same JWT after its %s was cut off, and a thief of that JWT does not',
    async (_what, rule, claims) => {
      await using bed = createTestbed()
      const { manager, open, jwtWith, refusalOf, workers, nodeEvents } = await clusterWith(bed, { ...rule, zone: 'ci' })
      await manager.secrets.create({ name: 'db', value: 'one' })
      await manager.secrets.grant('db', { zone: 'ci' })
      const jwt = jwtWith({ ...claims, ...forADay(bed) })
      const node = await open('a', () => jwt)
      node.run(({ spec }) => ({ message: String(spec) }))
      const values = node.secrets.watch('db')
      expect(String((await values.next()).value)).toBe('one')
      const first = node.id
      const connect = bed.disconnect(node)
      await bed.advance(12 * MINUTE_MS)
      expect([workers(), await refusalOf(() => jwt)]).toEqual([[], 'reused'])
      await manager.secrets.update('db', 'two')
      connect()
      await advanceUntil(bed, () => node.id !== first)
      expect(workers()).toEqual([node.id])
      expect(String((await values.next()).value)).toBe('two')
      const { id } = await manager.tasks.create({ nodeId: node.id, spec: 'built' })
      expect(await manager.tasks.ended(id)).toMatchObject({ message: 'built' })
      const story = nodeEvents.map(({ event }) => event).filter((event) => /joined|lost|evicted/.test(event))
      expect(story).toEqual(['joined', 'identity-lost', 'joined'])
    },
  )

  it('waits through a long outage of the manager, and takes its own place in a full rule', async () => {
    await using bed = createTestbed()
    const { manager, openManager: restart, open, jwtWith } = await clusterWith(bed, { ...PODS, maxNodes: 1 })
    const jwt = jwtWith({ ...podClaims('p1'), ...forADay(bed) })
    const node = await open('a', () => jwt)
    const first = node.id
    await manager.close()
    await bed.advance(3 * HOUR_MS)
    const { nodes } = await restart()
    await advanceUntil(bed, () => node.id !== first)
    expect(nodes.list({ role: 'worker' })).toMatchObject([{ id: node.id }])
  })

  it('joins again with the digest of the new root after a root rotation', async () => {
    await using bed = createTestbed()
    const { manager, open } = await clusterWith(bed, BUILDS)
    const node = await open('a')
    await manager.root.rotate({ tokenOverlapMs: 0 })
    await bed.advance(HOUR_MS)
    const [first, connect] = [node.id, bed.disconnect(node)]
    await bed.advance(12 * MINUTE_MS)
    connect()
    await advanceUntil(bed, () => node.id !== first)
  })

  it('ends if an operator has removed it, although its job can get new JWTs', async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, workers } = await clusterWith(bed, BUILDS)
    const jwt = jwtWith()
    const [fresh, fixed] = [await open('a'), await open('b', () => jwt)]
    for (const { id } of [fresh, fixed]) await manager.nodes.evict(id)
    expect([await fresh.closed, await fixed.closed, workers()]).toEqual(['evicted', 'evicted', []])
    await expect(open('b', () => jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
  })

  it('shows in the status while it gets no JWT, and ends after its certificate has expired', async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, nodeEvents } = await clusterWith(bed, BUILDS)
    let jwt = jwtWith()
    const node = await open('a', () => jwt)
    jwt = ''
    await bed.advance(52 * MINUTE_MS)
    expect((await manager.status()).cluster?.warnings).toMatchObject([{ kind: 'certificates-ending', some: [node.id] }])
    await bed.advance(8 * MINUTE_MS)
    await advanceUntil(bed, () => nodeEvents.some(({ event }) => event === 'evicted'))
    expect(await node.closed).toBe('evicted')
  })

  it('joins again in all its processes after the manager was restored from an older backup', async () => {
    const [unlockKey, root] = [createUnlockKey(), tempDir()]
    await using lost = await openManager({ directory: join(root, 'lost'), listen: '127.0.0.1:0' })
    await lost.autolock.on({ unlockKey })
    const { cluster, audience } = await lost.joinRules.create(PODS)
    const { file, digest } = await lost.backup(join(root, 'backup'))
    const jwtFile = writeJwt(signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...podClaims('p1') }))
    const events: NodeEvent[] = []
    const options = {
      directory: join(root, 'pod'),
      managers: [lost.address],
      multiProcess: true,
      join: { cluster, rule: 'pods', jwtFile },
    }
    await using holder = await openNode({ ...options, onEvent: (event) => events.push(event) })
    await using follower = await openNode(options)
    const first = holder.id
    await lost.close()
    const directory = join(root, 'restored')
    await restoreManager({ file, digest, unlockKey, directory })
    await using manager = await openManager({ directory, unlockKey, listen: lost.address })
    await until('the follower has the new id', () => (follower.id === first ? null : true))
    await manager.secrets.create({ name: 'db', value: 'one' })
    await manager.secrets.grant('db', { nodeId: holder.id })
    expect([follower.id, String(await follower.secrets.get('db'))]).toEqual([holder.id, 'one'])
    expect(events).toContainEqual(expect.objectContaining({ event: 'identity-lost', nodeId: first }))
  })
})

describe('the nodes of a join rule', () => {
  it('make room for new ones when all of them have died together', async () => {
    await using bed = createTestbed()
    const { open, pod, refusalOf, workers } = await clusterWith(bed, { ...PODS, maxNodes: 2 })
    for (const node of [await open('a', pod('p1')), await open('b', pod('p2'))]) bed.disconnect(node)
    await bed.advance(5 * MINUTE_MS)
    expect(await refusalOf(pod('p3'))).toBe('rule-full')
    await bed.advance(6 * MINUTE_MS)
    const successors = [await open('c', pod('p3')), await open('d', pod('p4'))]
    expect(workers()).toEqual(successors.map(({ id }) => id))
    await bed.advance(11 * MINUTE_MS)
    expect(await refusalOf(pod('p5'))).toBe('rule-full')
  })

  it('are a condition of the status while their renewals are refused', async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, events } = await clusterWith(bed, BUILDS)
    let by = signer
    const node = await open('a', () => jwtWith({}, {}, by))
    by = createJwtSigner()
    await bed.advance(50 * MINUTE_MS)
    const condition = { kind: 'renewal-refused', rule: 'builds', nodeId: node.id, code: 'key-unknown' }
    expect(events).toContainEqual(expect.objectContaining({ event: 'condition-began', ...condition }))
    expect(await manager.status()).toMatchObject({ degraded: true, conditions: [condition] })
    await manager.joinRules.create({ ...BUILDS, keys: by.keys })
    await bed.advance(3 * MINUTE_MS)
    expect(await manager.status()).toMatchObject({ degraded: false, cluster: { warnings: [] } })
  })
})
