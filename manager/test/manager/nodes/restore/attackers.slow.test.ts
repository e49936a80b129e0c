import { connect as connectTls } from 'node:tls'
import { addKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { openSigner } from 'leastwise/identity/node/parts'
import type { NodeCredentials } from 'leastwise/swarm'
import { expect, it, onTestFinished, vi } from 'vitest'
import { testCluster, testNodeId } from '../../../../../test/support/test-authority.ts'
import { until } from '../../../../../test/support/until.ts'
import type { ManagerLink } from '../../../../packages/swarm/src/node/client/manager-link.ts'
import { operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { openRolledBackCluster } from './rolled-back-cluster.ts'

const NO_EFFECT = { members: 2, waiting: [], suspended: [], evicted: [] }

const publicKeyOf = ({ privateKey }: NodeCredentials): Uint8Array => openSigner(privateKey).publicKey

it('a manager on an old disk notices the rollback from a node, and takes key links after ten seconds', async () => {
  const { ask, renewed, events, skipFirstSeconds } = await openRolledBackCluster()
  const frozen = vi.spyOn(performance, 'now').mockReturnValue(0)
  expect(await ask(renewed).finally(() => frozen.mockRestore())).toBe('RECOVERY_DELAYED')
  skipFirstSeconds()
  expect(await ask(renewed)).toBe(renewed.nodeId)
  expect(events.filter((event) => event === 'rollback-detected')).toHaveLength(1)
})

it('an external attacker with a CA of its own neither returns nor waits, and evicts nobody', async () => {
  const { ask, forge, listThatEvicts, effects, events, worker, manager, skipFirstSeconds } =
    await openRolledBackCluster()
  skipFirstSeconds()
  const other = await testCluster()
  const list = await listThatEvicts(worker.nodeId, await forge(manager.id, 'manager', other))
  expect(await ask(await forge(testNodeId(1), 'worker', other), [list])).toBe('NODE_UNKNOWN')
  expect(await ask(await forge(worker.nodeId, 'worker', other), [list])).toBe('RECOVERY_KEY_SUPERSEDED')
  expect([effects(), events.includes('rollback-detected')]).toEqual([NO_EFFECT, false])
})

it('an internal attacker with the certificates and key links of nodes, but without their keys, gets nothing', async () => {
  const { ask, forge, effects, renewed, joined, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const own = await forge(renewed.nodeId, 'worker', await testCluster())
  for (const { privateKey: _, ...seen } of [renewed, joined])
    expect(await ask({ ...seen, privateKey: own.privateKey })).toBe('RECOVERY_REFUSED')
  expect(await ask({ ...own, keyLinks: renewed.keyLinks! })).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(effects()).toEqual(NO_EFFECT)
})

it('a man in the middle cannot put its own key into the request of a returning node', async () => {
  const { ask, effects, renewed, joined, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const { csr } = await createPendingKey()
  const tampering = (link: ManagerLink): ManagerLink => ({
    ...link,
    recovery: { ...link.recovery, recover: async (request) => await link.recovery.recover({ ...request, csr }) },
  })
  for (const node of [renewed, joined]) expect(await ask(node, [], tampering)).toBe('RECOVERY_REFUSED')
  expect(effects()).toEqual(NO_EFFECT)
})

it('a malicious worker cannot link itself to another id, wait under it, or evict with a list of its own', async () => {
  const { ask, listThatEvicts, effects, worker, renewed, joined, managerKeys, skipFirstSeconds } =
    await openRolledBackCluster()
  skipFirstSeconds()
  const renewal = { ...renewed, former: openSigner(worker.privateKey), nextKey: publicKeyOf(worker) }
  const keyLinks = await addKeyLink(renewed.keyLinks!, renewal)
  const changed = await listThatEvicts(renewed.nodeId, await managerKeys())
  changed[changed.length - 1]! ^= 1
  expect(await ask({ ...worker, nodeId: renewed.nodeId, keyLinks })).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(await ask({ ...worker, nodeId: joined.nodeId })).toBe('NODE_UNKNOWN')
  for (const list of [await listThatEvicts(renewed.nodeId, worker), changed, Uint8Array.of(1, 2, 3)])
    expect(await ask(joined, [list])).toBe('RECOVERY_AWAITS_APPROVAL')
  expect(effects()).toEqual({ ...NO_EFFECT, waiting: [joined.nodeId] })
})

it('a malicious manager with the root key gets no certificate and evicts nobody without an operator', async () => {
  const { ask, forge, listThatEvicts, effects, manager, worker, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const list = await listThatEvicts(worker.nodeId, await forge(manager.id, 'manager'))
  expect(await ask(await forge(testNodeId(1), 'manager'), [list])).toBe('NODE_UNKNOWN')
  expect(await ask(await forge(manager.id, 'worker'))).toBe('RECOVERY_KEY_SUPERSEDED')
  // The forged certificate has no zone, so it differs from the record.
  expect(await ask(await forge(worker.nodeId))).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(effects()).toEqual(NO_EFFECT)
  expect(await ask(await forge(testNodeId(2)))).toBe('RECOVERY_AWAITS_APPROVAL')
  expect(effects()).toEqual({ ...NO_EFFECT, waiting: [testNodeId(2)] })
})

it('a stranger or a man in the middle can raise the warning nodes-distrust, and changes nothing else', async () => {
  const { manager, effects, warnings, events, start } = await openRolledBackCluster()
  const refuseManager = async (): Promise<void> => {
    const [host, port] = manager.address.split(':')
    await new Promise((resolve) =>
      connectTls({ host, port: Number(port), servername: 'swarm-manager' }).on('error', resolve),
    )
  }
  const isWarned = async () => (await warnings()).some(({ kind }) => kind === 'nodes-distrust')
  expect(await isWarned()).toBe(false)
  await refuseManager()
  await until('the warning', isWarned)
  expect([effects(), events.includes('rollback-detected')]).toEqual([NO_EFFECT, false])
  // Without a restore, one connected worker disproves the warning.
  await start('worker')
  await until('the end of the warning', async () => !(await isWarned()))
})

it('a list of the recorded manager only suspends after a detected rollback, and only names a manager', async () => {
  const { ask, listThatEvicts, effects, manager, managerKeys, worker, joined, warnings } = await openRolledBackCluster()
  const keys = await managerKeys()
  const ids = [worker.nodeId, testNodeId(7), manager.id]
  await ask(joined, await Promise.all(ids.map(async (id) => await listThatEvicts(id, keys))))
  expect(effects()).toEqual({ ...NO_EFFECT, suspended: [worker.nodeId], waiting: [worker.nodeId, joined.nodeId] })
  expect(await warnings()).toContainEqual({ kind: 'removals-reported', count: 3, some: ids.toSorted() })
})

it('the thief of a removed worker loses its session at the report, and reads no later value', async () => {
  const { ask, listThatEvicts, manager, managerKeys, worker, joined, start } = await openRolledBackCluster()
  const thief = await start('worker')
  expect(String(await thief.secrets.get('db'))).toBe('amber')
  await ask(joined, [await listThatEvicts(worker.nodeId, await managerKeys())])
  await manager.secrets.import('db=birch\nlater=cedar', { grant: { zone: 'api' } })
  const later = thief.secrets.get('later').then(String, () => 'refused')
  await until('the end of the session', async () => (await ask(worker)) === 'RECOVERY_AWAITS_APPROVAL')
  expect(String(await thief.secrets.get('db'))).toBe('amber')
  await manager.nodes.evict(worker.nodeId)
  expect([await thief.closed, await later]).toEqual(['evicted', 'refused'])
})

it("a malicious manager with the root key and a member's key suspends a worker once for each start", async () => {
  const { ask, forge, listThatEvicts, effects, manager, worker, renewed } = await openRolledBackCluster()
  const report = async (at?: number) =>
    await ask(renewed, [await listThatEvicts(worker.nodeId, await forge(manager.id, 'manager'), at)])
  await report()
  expect(effects()).toEqual({ ...NO_EFFECT, suspended: [worker.nodeId], waiting: [worker.nodeId] })
  await manager.nodes.approve(worker.nodeId)
  for (const at of [undefined, Date.now() + 1000, Date.now() + 3_600_000]) await report(at)
  expect(effects()).toEqual(NO_EFFECT)
})

it('a removal from a time at which the manager ran is only named, until its clock jumps forward', async () => {
  const { ask, listThatEvicts, effects, managerKeys, worker, renewed, warnings } = await openRolledBackCluster()
  await ask(renewed, [await listThatEvicts(worker.nodeId, await managerKeys(), Date.now() + 1000)])
  expect(effects()).toEqual(NO_EFFECT)
  expect(await warnings()).toContainEqual({ kind: 'removals-reported', count: 1, some: [worker.nodeId] })
  const { now } = Date
  const corrected = vi.spyOn(Date, 'now').mockImplementation(() => now() + 60_000)
  onTestFinished(() => corrected.mockRestore())
  await until('the suspension', () => effects().suspended.includes(worker.nodeId))
})

it('node approve --all takes only unknown ids of its zone, and no id for which two keys ask', async () => {
  const { ask, forge, effects, directory, joined } = await openRolledBackCluster()
  const [plain, twice] = [testNodeId(1), testNodeId(2)]
  for (const node of [joined, await forge(plain), await forge(twice), await forge(twice)]) await ask(node)
  const run = async (...words: string[]) => await operate(['node', ...words, '--data', directory])
  expect((await run('waiting')).stdout).toMatch(
    new RegExp(`${joined.nodeId} .* api +joined\n.*${twice} .* two-keys`, 's'),
  )
  expect(refusalCode(await run('approve', '--all', '--json'))).toBe('USAGE')
  expect(refusalCode(await run('approve', twice, '--json'))).toBe('PEER_DUPLICATED')
  expect(await run('approve', '--all', '--zone', '')).toMatchObject({
    stdout: `${plain}  approved\n`,
    stderr: expect.stringContaining(`skipped 1 waiting node(s) with the reason two-keys: ${twice}`) as string,
  })
  expect(await run('approve', '--all', '--zone', 'api')).toMatchObject({
    stdout: `${joined.nodeId}  approved\n`,
    stderr: '',
  })
  expect(effects()).toEqual({ ...NO_EFFECT, members: 4, waiting: [twice] })
})

it('node approve --all names the suspended nodes that it skips, and takes them with --reason', async () => {
  const { ask, listThatEvicts, managerKeys, effects, directory, worker, joined } = await openRolledBackCluster()
  const keys = await managerKeys()
  await ask(joined, [await listThatEvicts(worker.nodeId, keys), await listThatEvicts(joined.nodeId, keys)])
  const run = async (...words: string[]) => await operate(['node', 'approve', ...words, '--data', directory])
  expect(await run('--all', '--zone', 'api')).toMatchObject({
    code: 0,
    stdout: '',
    stderr: expect.stringMatching(
      /Caution: .* may be a stolen one.*\n.*skipped 2 .* --reason removal-reported\n$/,
    ) as string,
  })
  for (const words of [
    ['--all', '--zone', 'api', '--reason', 'two-keys'],
    [worker.nodeId, '--reason', 'expired'],
  ])
    expect(refusalCode(await run(...words, '--json'))).toBe('USAGE')
  expect(await run('--all', '--zone', 'api', '--reason', 'removal-reported')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^[^\n]*Caution: .* may be a stolen one.*\n$/) as string,
  })
  expect(await run('--all', '--zone', 'api', '--reason', 'removal-reported')).toMatchObject({ code: 0, stderr: '' })
  expect(effects()).toEqual({ ...NO_EFFECT, members: 3 })
})
