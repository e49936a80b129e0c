// Each test steals a key, derives more from it, follows manager/docs/operations/keys.md,
// and tries all again.
import { createServer } from 'node:https'
import { join } from 'node:path'
import { createUnlockKey, type Manager, openManager, restoreManager } from 'leastwise'
import { memoryStore } from 'leastwise/identity/node'
import type { TlsIdentity } from 'leastwise/identity/node/parts'
import { connectManager } from 'leastwise/operator'
import { memoryEtcd } from 'leastwise/raftlog-etcd'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, listen } from '../../../test/blocks/machine/support.ts'
import { copyOf } from '../../../test/recovery/support/blocks-cluster.ts'
import { jobClaims } from '../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { createEtcdSharedLog } from '../../packages/manager/src/stores/etcd/etcd-log.ts'
import { credentialsIn, serviceLetsIn } from '../cluster/support/issuer-support.ts'
import { BASE, ISSUER, signer } from '../cluster/support/join-rule-rig.ts'
import { renewAt } from '../cluster/support/renew-at.ts'
import { cardOf, issueOperator, LISTEN, type ManagerCluster, openManagerCluster } from './support/manager-cluster.ts'

const TASK_KEYS = { trustDomain: 'mill.example', issuer: 'https://mill.example' }

/** Makes a backup, and restores it with this key. Returns the directory. */
async function restoreBackupOf(manager: Manager, unlockKey: string): Promise<string> {
  const [file, directory] = [join(tempDir(), 'backup'), tempDir()]
  await manager.backup(file)
  await restoreManager({ file, directory, unlockKey })
  return directory
}

/** Whether the honest agent accepts this key in mutual TLS. The thief knows the current root, which is public. */
async function isAccepted({ honest, manager }: ManagerCluster, key: TlsIdentity): Promise<boolean> {
  const server = createServer(honest().tls.serverOptions(), (_request, response) => response.end())
  honest().tls.serve(server, { admit: () => true, onRefused: () => undefined })
  return await serviceLetsIn(await listen(server), { ...key, trustBundle: manager().trustBundle })
}

async function expectRefused(cluster: ManagerCluster, key: TlsIdentity): Promise<void> {
  await until('the refusal of the agent', async () => !(await isAccepted(cluster, key)))
  expect(await renewAt(cluster.address, { ...key, trustBundle: cluster.manager().trustBundle })).toBeTypeOf('string')
}

describe('the manager after the steps for a leak', () => {
  it.each([
    ['a single manager', {}],
    ['a replica', { store: memoryStore() }],
  ])("refuses the root's key and the node's key from the backup of %s", async (_kind, storage) => {
    const cluster = await openManagerCluster({ ...TASK_KEYS, ...storage })
    const { manager, address, firstKey: unlockKey, start, runbook } = cluster

    // Steal
    await expect(restoreBackupOf(manager(), createUnlockKey())).rejects.toThrowCode('KEYS_WRONG')
    const [restored, disk] = [await restoreBackupOf(manager(), unlockKey), tempDir()]
    const copy = closedAtEnd(await openManager({ directory: restored, unlockKey, listen: LISTEN }))
    await copy.autolock.off()
    const { token } = await copy.tokens.create({ role: 'worker', zone: 'pay' })
    expect(await cardOf(await start({ directory: disk, managers: [copy.address], token }))).toBe('old')

    // Derive
    const keys = [(await credentialsIn(disk)).identity, (await credentialsIn(join(restored, 'state'))).identity]
    for (const key of keys) expect(await isAccepted(cluster, key)).toBe(true)
    expect(await renewAt(address, keys[0]!)).toBe('PEER_UNKNOWN')
    const renewUntilRefused = async (): Promise<string> => {
      for (;;) {
        const next = await renewAt(address, keys.at(-1)!)
        if (typeof next === 'string') return next
        keys[2] = next
      }
    }
    expect(await renewUntilRefused()).toBe('RENEWALS_TOO_MANY')

    // Recover, while an absent node gives the thief time to follow the rotation.
    const absent = await start({ token: (await cluster.invite()).token })
    await absent.close()
    const step = runbook('The root')
    await cluster.changeUnlockKey()
    for (const { id: ID } of manager().tokens.list()) await step('token revoke ID', { ID })
    expect(await renewUntilRefused()).toBe('PEER_UNKNOWN')
    await step('root rotate --exposed --token-overlap 1s')
    await step('oidc rotate --all')
    await until('certificates of the new root', () => manager().root.status().phase === 'reissuing')
    expect(await renewUntilRefused()).toBe('PEER_UNKNOWN')
    expect(await step('root status')).toContain(absent.id)
    await manager().nodes.evict(absent.id)
    await manager().root.rotated()
    await manager().secrets.update('card', 'new')

    // Verify
    const directory = tempDir()
    const newcomer = await start({ directory, token: (await cluster.invite()).token })
    const also = async (): Promise<void> => {
      for (const key of keys) await expectRefused(cluster, key)
      expect(await isAccepted(cluster, (await credentialsIn(directory)).identity)).toBe(true)
      expect(await step('root status')).not.toContain(absent.id)
      expect(manager().trustBundle).not.toContain(copy.trustBundle)
      expect((await manager().ca.tasks()).pem).not.toContain((await copy.ca.tasks()).pem)
    }
    await cluster.expectRecovery({ members: [newcomer], also })
  })

  it('opens neither its disk nor a new backup with the former unlock key', async () => {
    const { manager, directory, firstKey: unlockKey, changeUnlockKey, expectRecovery } = await openManagerCluster()
    const listSecretsIn = async (copy: string) => {
      await using opened = await openManager({ directory: copy, unlockKey, listen: LISTEN })
      return opened.secrets.list()
    }

    // Steal
    expect(await listSecretsIn(copyOf(directory))).toMatchObject([{ name: 'card' }])

    // Derive: the key gives nothing but the content of a backup.
    const older = await restoreBackupOf(manager(), unlockKey)

    // Recover
    await changeUnlockKey()

    // Verify
    const also = async (): Promise<void> => {
      await expect(listSecretsIn(copyOf(directory))).rejects.toThrowCode('KEYS_WRONG')
      await expect(restoreBackupOf(manager(), unlockKey)).rejects.toThrowCode('KEYS_WRONG')
    }
    await expectRecovery({ value: 'old', also })
    expect(await listSecretsIn(older), 'an older backup still opens').toMatchObject([{ name: 'card' }])
  })

  it('refuses another manager that was taken over, with its tokens, rules, nodes and operators', async () => {
    const log = createEtcdSharedLog(memoryEtcd({ clock: Date }).connect, null)
    const cluster = await openManagerCluster({ ...TASK_KEYS, log })
    const { manager, address, operatorAddress, honest, start, runbook } = cluster
    for (const { id } of manager().tokens.list()) await manager().tokens.revoke(id)

    // Steal
    const [directory, { token }] = [tempDir(), await manager().tokens.create({ role: 'manager' })]
    const stolen = closedAtEnd(await openManager({ directory, listen: LISTEN, log, managers: [address], token }))
    const { identity: key } = await credentialsIn(join(directory, 'state'))
    expect(await isAccepted(cluster, key)).toBe(true)

    // Derive
    const planted = await stolen.tokens.create({ role: 'worker' })
    const rule = await stolen.joinRules.create({ ...BASE, name: 'side-door', claims: { sub: 'repo:ada/shop' } })
    const jwt = (audience: string): string => signer.sign(jobClaims(ISSUER, audience, Date.now()))
    const joinByRule = async () => await start({ join: { cluster: rule.cluster, rule: rule.name, jwt } })
    await manager().sync()
    const intruder = await joinByRule()
    await stolen.secrets.grant('card', { zone: 'outside' })
    await stolen.services.apply({ name: 'miner', replicas: 0, spec: {} })
    const operator = await issueOperator(stolen, 'mallory')
    const listAsOperator = async () => {
      await using client = await connectManager({ address: operatorAddress(), identity: operator.identity })
      return await client.secrets.list()
    }
    await manager().sync()
    expect(await listAsOperator()).toHaveLength(1)

    // Recover
    const steps = await manager().nodes.blastRadius(stolen.id, { change: true })
    expect(steps.map(({ kind, id, done }) => `${kind} ${id}${done === true ? ': done' : ''}`)).toEqual([
      `identity ${stolen.id}: done`,
      'root root: done',
      'task-identity keys: done',
      'lock unlock key',
      `token ${planted.id}: done`,
      'join-rule side-door: done',
      `operator ${operator.id}`,
      'node all',
      'grant card',
      'service miner',
      'setting all',
      'verifier root',
      'verifier certificates of tasks',
      'verifier JWTs of tasks',
      'secret card',
    ])
    expect(manager().joinRules.list()).toEqual([])
    expect(manager().nodes.list({ role: 'worker' })).toMatchObject([{ id: honest().id }])
    const late = await manager().tokens.create({ role: 'manager' })
    await cluster.changeUnlockKey()
    await manager().operators.revoke(operator.id)
    await manager().secrets.revoke('card', { zone: 'outside' })
    await manager().services.remove('miner')
    const repeated = await runbook('A manager')('node blast-radius NODE --change', { NODE: stolen.id })
    expect(repeated).toMatch(new RegExp(`token ${late.id} .* done`))
    expect(repeated).toContain('leastwise secret update card')
    await manager().root.rotated()
    await manager().secrets.update('card', 'new')

    // Verify
    const also = async (): Promise<void> => {
      await expectRefused(cluster, key)
      await expect(joinByRule()).rejects.toThrow()
      await expect(listAsOperator()).rejects.toThrow()
      await expect(start({ token: planted.token })).rejects.toThrow()
      expect(
        manager()
          .tokens.list()
          .filter(({ state }) => state === 'live'),
      ).toEqual([])
      expect(
        manager()
          .nodes.evictions()
          .nodes.map(({ id }) => id),
      ).toContain(intruder.id)
    }
    await cluster.expectRecovery({ also })
  })
})
