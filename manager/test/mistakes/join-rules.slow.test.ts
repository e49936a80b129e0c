// The rules have fixed keys, which get no mistakes. So no manager asks an issuer for its keys.
import type { NewJoinRule } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { decision } from '../../../test/mistakes/support/decision.ts'
import { podClaims } from '../../../test/support/jwt-issuer.ts'
import { BASE, BUILDS, clusterWith } from '../cluster/support/join-rule-rig.ts'

type Cluster = Awaited<ReturnType<typeof clusterWith>>

async function underRule(rule: NewJoinRule, join: (cluster: Cluster) => Promise<unknown>) {
  await using bed = createTestbed()
  return await join(await clusterWith(bed, rule))
}

for (const [what, bad, good, claims] of [
  ['repository', { githubRepositoryId: '47110' }, { githubRepositoryId: '4711' }, {}],
  ['project', { gitlabProjectId: '120' }, { gitlabProjectId: '12' }, { project_id: '12' }],
  ['service account', { kubernetes: 'jobs/runner-pay' }, { kubernetes: 'jobs/runner' }, podClaims('one')],
] as const)
  decision(`a join rule refuses the JWT of another ${what}`, {
    bad,
    good,
    run: async (limit) =>
      await underRule(
        { ...BASE, name: 'jobs', ...limit },
        async ({ open, jwtWith }) => await open('job', () => jwtWith(claims)),
      ),
  })

decision('a join rule refuses a JWT with another claim', {
  bad: { claims: { ref: 'refs/heads/main' } },
  good: { claims: { ref: 'refs/heads/ma' } },
  run: async (limit) =>
    await underRule(
      { ...BUILDS, ...limit },
      async ({ open, jwtWith }) => await open('job', () => jwtWith({ ref: 'refs/heads/ma' })),
    ),
  nested: ['claims'],
  reused: 'prepares',
  accepts: { 'claims: omitted': 'optional', 'claims.ref: omitted': 'optional' },
})

decision('a join rule refuses a used JWT', {
  bad: { reusableJwts: false },
  good: { reusableJwts: true },
  run: async (limit) =>
    await underRule({ ...BUILDS, ...limit }, async ({ open, jwtWith }) => {
      const jwt = jwtWith()
      for (const name of ['job', 'thief']) await open(name, () => jwt)
    }),
})

for (const [field, limit, lifted, more] of [
  ['maxNodes', 1, 2, {}],
  ['zone', 'ci', 'pay', {}],
  ['readOnly', true, false, { operator: true, zone: 'ci' }],
  ['ownZoneOnly', true, false, { operator: true, zone: 'ci' }],
] as const)
  decision(`a join rule keeps its limit ${field}`, {
    bad: { [field]: limit },
    good: { [field]: lifted },
    run: async (given) => {
      const rule = {
        ...BASE,
        name: 'jobs',
        githubRepositoryId: '4711',
        claims: { ref: 'refs/heads/main' },
        ...more,
        ...given,
      }
      return await underRule(rule, async ({ manager }) => Reflect.get(manager.joinRules.list()[0]!, field) !== limit)
    },
    accepts: { [`${field}: omitted`]: 'optional' },
  })
