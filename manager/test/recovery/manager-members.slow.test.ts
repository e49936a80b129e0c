// Each test steals a credential, derives more from it, follows manager/docs/operations/keys.md,
// and tries all again.
import { connectManager } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { copyOf } from '../../../test/recovery/support/blocks-cluster.ts'
import { jobClaims } from '../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { credentialsIn } from '../cluster/support/issuer-support.ts'
import { BASE, ISSUER, signer } from '../cluster/support/join-rule-rig.ts'
import { renewAt } from '../cluster/support/renew-at.ts'
import { cardOf, issueOperator, openManagerCluster } from './support/manager-cluster.ts'

const RULE = { ...BASE, claims: { sub: 'repo:ada/shop' }, zone: 'pay' }

describe('the manager after the steps for a leak', () => {
  it('refuses a leaked join token and its nodes, and names the secret of a thief who has left', async () => {
    const { manager, address, invite, start, renew, runbook, removeWorker, expectRecovery } = await openManagerCluster()
    const { id: ID, token } = await invite()
    const ours = await start({ token })

    // Steal
    const gone = await start({ token })
    expect(await cardOf(gone)).toBe('old')
    await gone.leave()

    // Derive
    const directory = tempDir()
    const thief = await start({ token, directory })
    await thief.close()
    const key = await renew((await credentialsIn(directory)).identity)

    // Recover
    const step = runbook('A join token')
    await step('token revoke ID', { ID })
    const trail = await step('audit --target ID', { ID })
    for (const { id } of [ours, gone, thief]) expect(trail).toContain(id)
    await manager().nodes.blastRadius(thief.id, { change: true })
    expect(await removeWorker(gone.id)).toContain('secret update card')

    // Verify
    const also = async (): Promise<void> => {
      await expect(start({ token })).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
      expect(await renewAt(address, key)).toBe('PEER_EVICTED')
      expect(manager().tokens.list()).toContainEqual(expect.objectContaining({ id: ID, state: 'revoked' }))
    }
    await expectRecovery({ members: [ours], also })
  })

  it('refuses a leaked JWT as a worker and as an operator, and the token that it has created', async () => {
    const { manager, operatorAddress, start, runbook, removeWorker, expectRecovery } = await openManagerCluster()
    const { cluster, audience } = await manager().joinRules.create({ ...RULE, name: 'builds' })
    await manager().joinRules.create({ ...RULE, name: 'deploys', operator: true })
    const signJwt = (): string => signer.sign(jobClaims(ISSUER, audience, Date.now()))
    const asWorker = async (jwt: string) => await start({ join: { cluster, rule: 'builds', jwt: () => jwt } })
    const createToken = async (jwt: string) => {
      const join = { cluster, rule: 'deploys', jwt: () => jwt }
      await using job = await connectManager({ address: operatorAddress(), join })
      return await job.tokens.create({ role: 'worker' })
    }

    // Steal
    const [used, unused] = [signJwt(), signJwt()]
    const thief = await asWorker(used)
    expect(await cardOf(thief)).toBe('old')

    // Derive
    const { token } = await createToken(used)

    // Recover
    const step = runbook('A JWT')
    const NAME = manager().operators.list()[0]!.id
    expect(await step('operator ls')).toContain(NAME)
    await runbook('An operator')('operator rm NAME --revoke', { NAME })
    expect(await step('node ls')).toContain(thief.id)
    await removeWorker(thief.id)

    // Verify
    const expectRefused = async (jwt: string, codeOfLogin: string): Promise<void> => {
      await expect(asWorker(jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
      await expect(createToken(jwt)).rejects.toThrowCode(codeOfLogin)
      await expect(start({ token })).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
    }
    await expectRecovery({ also: async () => await expectRefused(used, 'JOIN_JWT_REJECTED') })
    expect(await cardOf(await asWorker(signJwt())), 'the next job').toBe('new')

    // Only the last step stops an unused JWT.
    for (const rule of ['builds', 'deploys']) await step('join-rule rm NAME', { NAME: rule })
    await expectRecovery({ also: async () => await expectRefused(unused, 'OPERATOR_REFUSED') })
  })

  it("refuses the copy of a worker's disk, its renewal and its token, and lets the real machine join again", async () => {
    const { manager, address, invite, start, renew, removeWorker, expectRecovery } = await openManagerCluster()
    const [disk, { id, token }] = [tempDir(), await invite()]
    await (await start({ directory: disk, token })).close()

    // Steal
    const directory = copyOf(disk)
    const thief = await start({ directory })
    expect(await cardOf(thief)).toBe('old')

    // Derive
    const { identity } = await credentialsIn(directory)
    const keys = [identity, await renew(identity)]

    // Recover
    expect(await removeWorker(thief.id)).toContain(`token revoke ${id}`)

    // Verify
    expect(await thief.closed).toBe('evicted')
    const also = async (): Promise<void> => {
      for (const key of keys) expect(await renewAt(address, key)).toBe('PEER_EVICTED')
      await expect(start({ token })).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
      expect(manager().nodes.evictions().nodes).toMatchObject([{ id: thief.id }])
    }
    await expectRecovery({ members: [await start({ token: (await invite()).token })], also })
  })

  it('refuses a stolen operator, the operator that it has issued, and their tokens, rules and nodes', async () => {
    const { manager, operatorAddress, start, runbook, removeWorker, expectRecovery } = await openManagerCluster()
    const connect = async ({ identity }: { readonly identity: string }) =>
      await connectManager({ address: operatorAddress(), identity })
    const listSecrets = async (operator: { readonly identity: string }) => {
      await using client = await connect(operator)
      return await client.secrets.list()
    }
    const colleague = await issueOperator(manager(), 'grace')

    // Steal
    const stolen = await issueOperator(manager(), 'ada')
    await using first = await connect(stolen)
    await first.joinRules.create({ ...RULE, name: 'side-door' })

    // Derive
    const derived = await issueOperator(first, 'mallory')
    await using second = await connect(derived)
    await second.secrets.grant('card', { zone: 'outside' })
    const { id: ID, token } = await second.tokens.create({ role: 'worker', zone: 'outside', uses: 9 })
    const thief = await start({ token })
    expect(await cardOf(thief)).toBe('old')

    // Recover
    const step = runbook('An operator')
    expect(await step('operator rm NAME --revoke', { NAME: 'ada' })).toContain(ID)
    expect(await step('audit --by NAME', { NAME: 'ada' })).toContain('mallory')
    expect(await step('audit --by NAME', { NAME: 'mallory' })).toMatch(/secret.grant.*outside/)
    await manager().secrets.revoke('card', { zone: 'outside' })
    expect(await runbook('A join token')('audit --target ID', { ID })).toContain(thief.id)
    await removeWorker(thief.id)

    // Verify
    const also = async (): Promise<void> => {
      for (const operator of [stolen, derived]) await expect(listSecrets(operator)).rejects.toThrowCode('PEER_EVICTED')
      await expect(start({ token })).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
      expect(await listSecrets(colleague)).toMatchObject([{ name: 'card' }])
      expect(manager().joinRules.list()).toEqual([])
      expect(
        manager()
          .operators.list()
          .filter(({ state }) => state === 'active'),
      ).toMatchObject([{ name: 'grace' }])
    }
    await expectRecovery({ also })
  })
})
