import { connectManager, createIdentityFile } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { jobClaims } from '../../../../../test/support/jwt-issuer.ts'
import { readRecords } from '../../../cluster/support/audit-records.ts'
import { BASE, ISSUER, signer } from '../../../cluster/support/join-rule-rig.ts'
import { operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { openOperatorRig } from './operator-rig.ts'

const DAY_MS = 86_400_000

async function openWithJobs() {
  const rig = await openOperatorRig({ trustDomain: 'example.org', issuer: ISSUER })
  const rule = { ...BASE, name: 'deploy', githubRepositoryId: '4711', operator: true, zone: 'api', maxNodes: 1 }
  const { cluster, audience } = await rig.manager.joinRules.create(rule)
  const newJwt = (claims: object): string => signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...claims })
  const logIn = async (jwt: string) =>
    await connectManager({ address: rig.address, join: { cluster, rule: 'deploy', jwt: () => jwt } })
  const liveTokens = () =>
    rig.manager.tokens
      .list()
      .flatMap(({ id, state, createdBy }) => (state === 'live' && createdBy !== undefined ? id : []))
  return { ...rig, newJwt, logIn, liveTokens }
}

describe('the revocation of a leaver', { timeout: 60_000 }, () => {
  it('ends what was made under its name through manager.as, also indirectly', async () => {
    const { manager, issue, liveTokens } = await openWithJobs()
    const { id } = await issue('erin')
    const portal = manager.as({ name: 'erin' })
    const own = await portal.tokens.create({ role: 'manager' })
    const indirect = await (await issue('second', {}, portal.operators)).tokens.create({ role: 'worker' })
    const other = await manager.as({ name: 'frank' }).tokens.create({ role: 'worker' })

    const byId = await manager.operators.revoke(id)
    expect(byId.credentials).toEqual([])
    expect(byId.possible?.map((one) => one.id)).toEqual(expect.arrayContaining([own.id, indirect.id]))
    expect((await manager.operators.revoke('erin')).credentials).toHaveLength(3)
    expect(liveTokens()).toEqual([other.id])

    await expect(manager.operators.remove('frank')).rejects.toThrow('add --revoke')
    await manager.operators.revoke('frank')
    expect(liveTokens()).toEqual([])
    await expect(manager.operators.revoke('frank')).rejects.toThrowCode('NOT_FOUND')
  })

  it('finds the tokens of earlier jobs by their name and their rule', async () => {
    const { manager, data, newJwt, logIn, liveTokens } = await openWithJobs()
    const tokenOf = async (sub: string) => (await (await logIn(newJwt({ sub }))).tokens.create({ role: 'worker' })).id
    const [ofBranch, earlier, latest] = [await tokenOf('branch'), await tokenOf('main'), await tokenOf('main')]
    const { credentials, possible } = await manager.operators.revoke('main')
    expect([credentials, possible].map((all) => all?.map(({ id }) => id).sort())).toEqual([
      [earlier, latest].sort(),
      [ofBranch],
    ])
    expect(liveTokens()).toEqual([ofBranch])
    expect((await operate(['token', 'ls', '--data', data])).stdout).toMatch(
      new RegExp(`CREATED BY\\n[^]*${ofBranch} .* branch\\n`),
    )
    expect((await operate(['join-rule', 'rm', 'deploy', '--data', data])).stderr).toContain(
      `token revoke:\n  ${ofBranch}`,
    )
  })
})

describe('the audit trail for an auditor', { timeout: 60_000 }, () => {
  it("has one record for a job's logins, and its run in each change", async () => {
    const { manager, newJwt, logIn } = await openWithJobs()
    const jwt = newJwt({ run_id: '881', run_attempt: '2', actor: 'starter' })
    await logIn(jwt)
    await (await logIn(jwt)).secrets.create({ name: 'key', value: 'amber' })
    const by = { run: '881', actor: 'starter' }
    expect((await readRecords(manager)).filter((one) => one.by.kind === 'operator')).toMatchObject([
      { by, operation: 'operator/join', targets: [{ attempt: '2' }] },
      { by, operation: 'secret/create', zone: 'api' },
    ])
  })

  it('has the details of a service, a grant and a token, and filters by person, target and time', async () => {
    const { manager, data } = await openWithJobs()
    const team = manager.as({ name: 'team', zone: 'pay' })
    await team.secrets.create({ name: 'card', value: 'hazel' })
    await team.services.apply({ name: 'shop', image: 'registry.example/shop:7', replicas: 0, secrets: { key: 'card' } })
    await team.identities.grant({ service: 'shop', zone: 'pay', audiences: ['vault', 'aws'] })
    await manager.tokens.create({ role: 'worker', uses: 3, lifetimeMs: Infinity })
    const find = async (range: Parameters<typeof manager.audit>[0]) => {
      const found = []
      for await (const record of manager.audit(range)) found.push(record)
      return found
    }
    const [, service, grant] = await find({ by: 'team' })
    expect(service?.targets).toMatchObject([{ image: 'registry.example/shop:7', secrets: 'card', zone: 'pay' }])
    expect(grant?.targets).toMatchObject([{ audiences: 'aws,vault' }])
    expect(await find({ by: 'program', last: 1 })).toMatchObject([{ targets: [{ uses: 3, expires: 'never' }] }])
    expect(await find({ by: 'team', last: 1 })).toEqual([grant])
    expect(await find({ by: 'team', last: 0 })).toEqual([])
    expect(await find({ target: 'CARD' })).toMatchObject([{ operation: 'secret/create' }, service])
    expect(await find({ target: 'shop', since: service!.at, until: grant!.at + 1 })).toEqual([service, grant])
    expect(await find({ target: 'shop', until: service!.at })).toEqual([])

    const audit = async (...flags: string[]) => await operate(['audit', '--data', data, ...flags])
    expect(
      (await audit('--target', 'card', '--by', 'team', '--since', '1h', '--until', '2999-01-01 14:00')).stdout
        .trim()
        .split('\n'),
    ).toHaveLength(2)
    expect(refusalCode(await audit('--since', '2027-02-30', '--json'))).toBe('USAGE')
  })
})

describe('a read-only identity', { timeout: 60_000 }, () => {
  it("may last as long as a node's certificate, also at a renewal, and no other identity may", async () => {
    const { manager, newPath } = await openOperatorRig()
    const longest = manager.settings.get().nodeCertificateLifetimeMs
    const csr = await createIdentityFile(newPath())
    const issue = async (name: string, lifetimeMs: number, rights = {}) =>
      await manager.operators.issue({ name, csr, lifetimeMs, ...rights })
    expect((await issue('monitor', longest, { readOnly: true })).notAfter).toBeGreaterThan(
      Date.now() + longest - DAY_MS,
    )
    expect(await issue('monitor', longest)).toMatchObject({ readOnly: true })
    await expect(issue('monitor', longest + 1000)).rejects.toThrowCode('USAGE')
    await expect(issue('team', 2 * DAY_MS, { zone: 'api' })).rejects.toThrowCode('USAGE')
    await expect(issue('lead', 2 * DAY_MS)).rejects.toThrowCode('USAGE')
  })
})
