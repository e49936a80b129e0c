import { createTestbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { checkClaims } from '../../../packages/manager/src/nodes/join-rules/match-claims.ts'
import { BASE, BUILDS, clusterWith, HOUR_MS, MINUTE_MS, PODS } from '../../cluster/support/join-rule-rig.ts'

it.each([
  ['groups', { groups: ['a', '1'] }, true],
  ['groups', { groups: [1] }, true],
  ['groups', { groups: ['11', ['1'], { 1: '1' }, null] }, false],
  ['groups', { groups: [] }, false],
  ['groups.0', { groups: ['1'] }, false],
  ['groups.length', { groups: ['a'] }, false],
  ['name.length', { name: 'a' }, false],
  ['a.b.c', { a: { b: { c: ['1'] } } }, true],
  ['a.b.c.d', { 'a.b': { 'c.d': '1' } }, true],
  ['a.b', { 'a.b': '2', a: { b: '1' } }, false],
  ['a.b', { a: null, b: '1' }, false],
  ['a.', { a: '1' }, false],
  ['constructor.length', {}, false],
])('the required claim %s=1 matches %j: %s', (name, claims, matches) => {
  const check = (): void => {
    checkClaims(claims, { [name]: '1' })
  }
  if (matches) expect(check).not.toThrow()
  else expect(check).toThrowCode('JOIN_JWT_REJECTED')
})

describe('a rule with reusable JWTs', () => {
  const RULE = { ...BUILDS, reusableJwts: true }

  it('admits one JWT up to its limit of nodes, and renews with it', async () => {
    await using bed = createTestbed()
    const { open, jwtWith, refusalOf, workers } = await clusterWith(bed, { ...RULE, maxNodes: 2 })
    const lasting = (seconds: number): string => jwtWith({ exp: Math.floor(bed.now() / 1000) + seconds })
    expect(await refusalOf(() => lasting(87_060))).toBe('lifetime')
    const jwt = lasting(86_700)
    const ids = [(await open('a', () => jwt)).id, (await open('b', () => jwt)).id]
    expect(await refusalOf(() => jwt)).toBe('rule-full')
    await bed.advance(2 * HOUR_MS)
    expect(new Set(workers())).toEqual(new Set(ids))
  })

  it("refuses the earlier JWTs of a removed node's subject, also at another rule, and keeps its other nodes", async () => {
    await using bed = createTestbed()
    const { manager, open, jwtWith, refusalOf, workers } = await clusterWith(bed, RULE)
    await manager.joinRules.create({ ...RULE, name: 'second' })
    const exp = Math.floor(bed.now() / 1000) + 86_700
    const [used, unused, ofOther] = [jwtWith({ exp }), jwtWith({ exp }), jwtWith({ exp, sub: 'other' })]
    const [removed, kept] = [await open('a', () => used), await open('b', () => used)]
    await manager.as({ name: 'builder', zone: 'ci' }).nodes.evict(removed.id)
    await bed.advance(130 * MINUTE_MS)
    expect([await removed.closed, workers()]).toEqual(['evicted', [kept.id]])
    for (const jwt of [used, unused]) expect(await refusalOf(() => jwt)).toBe('banned')
    expect(await refusalOf(() => used, { rule: 'second' })).toBe('banned')
    await open('other-subject', () => ofOther)
    await open('newer-jwt')
    expect(workers()).toHaveLength(3)
  })

  it('cannot be for pods or operators, and cannot replace a rule without the option', async () => {
    await using bed = createTestbed()
    const { joinRules } = (await clusterWith(bed, BUILDS)).manager
    await expect(joinRules.create(RULE)).rejects.toThrowCode('JOIN_RULE_EXISTS')
    for (const rule of [PODS, { ...BUILDS, name: 'deploy', operator: true }])
      await expect(joinRules.create({ ...rule, reusableJwts: true })).rejects.toThrowCode('USAGE')
  })
})

it('a worker sends no JWT of Azure that is for another cluster, service or tenant', async () => {
  await using bed = createTestbed()
  const { manager, open, jwtWith } = await clusterWith(bed, { ...BASE, name: 'vms', claims: { oid: 'vm' } })
  for (const aud of ['api://tenant/leastwise-other', 'api://tenant/shop', `api://other/leastwise-${manager.clusterId}`])
    await expect(open('a', () => jwtWith({ tid: 'tenant', oid: 'vm', aud }))).rejects.toThrowCode('JOIN_JWT_UNUSABLE')
})

it('a worker joins with a JWT that has quotes around it', async () => {
  await using bed = createTestbed()
  const { open, jwtWith } = await clusterWith(bed, { ...BASE, name: 'vms', claims: { oid: 'vm' } })
  for (const [name, quote] of [
    ['a', '"'],
    ['b', "'"],
  ] as const)
    expect((await open(name, () => `${quote}${jwtWith({ oid: 'vm' })}${quote}\r\n`)).id).toHaveLength(25)
})
