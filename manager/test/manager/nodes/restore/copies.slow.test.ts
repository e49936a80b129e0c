import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Manager, openManager, restoreManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished } from 'vitest'
import { copyData } from '../../../../../test/support/copy-data.ts'
import { testStore } from '../../../../../test/support/test-store.ts'
import { until } from '../../../../../test/support/until.ts'
import { operate } from '../../../cluster/support/operator-command.ts'
import { replicasIn } from '../../../support/replicas.ts'

/** Managers on a store in memory or in directories, which all have one unlock key. */
function setUp() {
  const { store, save } = testStore()
  const { open: openReplica, directory, unlockKey } = replicasIn({ options: () => ({ store }) })
  const at = (name: string): string => join(directory, name)
  const open = async (name: string, listen = '127.0.0.1:0') => {
    const manager = await openManager({ directory: at(name), listen, unlockKey })
    onTestFinished(manager.close)
    return manager
  }
  const start = async (name: string, manager: Manager) => {
    const events: string[] = []
    const token = async () => (await manager.tokens.create({ role: 'worker' })).token
    const onEvent = ({ event }: { readonly event: string }): number => events.push(event)
    const agent = await openAgent({ directory: at(name), managers: [manager.address], token, onEvent })
    onTestFinished(agent.close)
    const lists = (): number => events.filter((event) => event === 'evictions').length
    await until('the first list', () => lists() > 0)
    return { agent, id: agent.id, lists }
  }
  const restore = async (from: Manager, name: string) => {
    const { file } = await from.backup(at(`${name}.backup`))
    await restoreManager({ file, unlockKey, directory: at(name) })
  }
  return { at, open, openReplica, start, restore, store, save, unlockKey }
}

const warningOf = async (manager: Manager, kind: string) =>
  (await manager.status()).cluster?.warnings.find((one) => one.kind === kind) ?? null

it('a member that visits a rehearsed restore removes nothing in production, also after its restart', async () => {
  const { open, start, restore } = setUp()
  const first = await open('production')
  const machine = await start('machine', first)
  await Promise.all([machine, await start('laptop', first)].map(({ agent }) => agent.close()))
  await restore(first, 'rehearsal')
  const restoredAt = Date.now()
  await first.close()
  const rehearsal = await open('rehearsal')
  const laptop = await start('laptop', rehearsal)
  const before = laptop.lists()
  await rehearsal.nodes.evict(machine.id)
  await until('the list', () => laptop.lists() > before)
  await laptop.agent.close()
  await rehearsal.close()
  // A list names its restore only to the second, and production records one of its own when the laptop returns.
  await until('the next second', () => Date.now() > restoredAt + 1100)
  const production = await open('production')
  await start('laptop', production)
  expect(await until('the report', () => warningOf(production, 'removals-reported'))).toMatchObject({
    some: [machine.id],
  })
  await start('machine', production)
  expect([production.nodes.inspect(machine.id).state, production.nodes.waiting()]).toEqual(['ready', []])
  await production.dismissRestore()
  expect([await warningOf(production, 'removals-reported'), await warningOf(production, 'restored')]).toEqual([
    null,
    null,
  ])
})

it("a dismissed removal from a copy of the manager's disk suspends nobody after two ordinary restarts", async () => {
  const { at, open, start, restore } = setUp()
  await restore(await open('first'), 'production')
  const stopped = await open('production')
  const server = await start('server', stopped)
  await Promise.all([server, await start('laptop', stopped)].map(({ agent }) => agent.close()))
  await stopped.close()
  copyData(at('production'), at('copy'))
  const [production, copy] = [await open('production'), await open('copy')]
  const startedAt = Date.now()
  const visitor = await start('laptop', copy)
  // A list cuts its times to whole seconds, and the removal has to be later than the start of production.
  await until('the next second', () => Date.now() > startedAt + 1000)
  const before = visitor.lists()
  await copy.nodes.evict(server.id)
  await until('the list', () => visitor.lists() > before)
  await Promise.all([visitor.agent.close(), copy.close()])
  const back = await start('laptop', production)
  await until('the report', () => warningOf(production, 'removals-reported'))
  await until('the answer to the offer', () => back.lists() > 1)
  await back.agent.close()
  // A stall of this process counts as a pause of the manager.
  if (production.nodes.inspect(server.id).state === 'suspended') await production.nodes.approve(server.id)
  await production.dismissRestore()
  await production.close()
  const restarted = await open('production')
  await start('laptop', restarted)
  await start('server', restarted)
  expect([restarted.nodes.inspect(server.id).state, restarted.nodes.waiting()]).toEqual(['ready', []])
})

it('node rm of an id that a restored log lacks names the workers that it suspends', async () => {
  const { at, open, restore } = setUp()
  const first = await open('first')
  const { token } = await first.tokens.create({ role: 'worker' })
  await restore(first, 'second')
  const second = await open('second')
  const agent = await openAgent({ directory: at('node'), managers: [second.address], token })
  onTestFinished(agent.close)
  const remove = async (digit: string) =>
    (await operate(['node', 'rm', digit.repeat(25), '--data', at('second')])).stderr
  expect(await remove('1')).toMatch(new RegExp(`now suspended.*${agent.id}`))
  expect(await remove('2')).toBe('')
})

it('restore names lost grants of identities, and autolock rotate names the key of older backups', async () => {
  const { at, open, unlockKey } = setUp()
  const { file } = await (await open('first')).backup(at('backup'))
  const { steps } = await restoreManager({ file, unlockKey, directory: at('second') })
  expect(steps.find(({ id }) => id === 'identities')?.why).toMatch(
    /^Grants of identities that were made since are lost/,
  )
  const { stdout, stderr } = await operate(['autolock', 'rotate', '--data', at('first')])
  expect([stdout, stderr]).toEqual([
    expect.stringMatching(/^SWMKEY-\S+\n$/),
    expect.stringContaining('Older backups open only with the old key'),
  ])
})

it('a pinned key stays pinned after a restore, and after a move into a store', async () => {
  const { at, open, openReplica, restore, store, unlockKey } = setUp()
  const renewsWith = async (manager: Manager, days: number): Promise<string> => {
    const { serial } = manager.nodes.inspect(manager.id)
    await manager.settings.update({ nodeCertificateLifetimeMs: days * 86_400_000 })
    await until('the renewal', () => ![serial, '-'].includes(manager.nodes.inspect(manager.id).serial))
    return await manager.pinKey()
  }
  const first = await open('first')
  const key = await first.pinKey()
  await restore(first, 'second')
  await first.close()
  expect(await renewsWith(await open('second'), 30)).toBe(key)
  await restoreManager({ directory: at('first'), store, unlockKey })
  expect(await renewsWith(await openReplica(), 30)).toBe(key)
})

it('root rotate asks for a new backup, and status names the cause after the restore of an older one', async () => {
  const { at, open, start, restore } = setUp()
  const first = await open('first')
  const node = await start('node', first)
  await restore(first, 'older')
  expect((await operate(['root', 'rotate', '--data', at('first')])).stderr).toContain('make a new backup')
  await first.root.rotated()
  await node.agent.close()
  await first.close()
  const older = await open('older', first.address)
  // A node trusts the former root for a while, so the one that refuses is new.
  const rotated = await open('first')
  rmSync(at('node'), { recursive: true })
  await (await start('node', rotated)).agent.close()
  await rotated.close()
  onTestFinished((await openAgent({ directory: at('node'), managers: [older.address] })).close)
  expect(await until('the warning', () => warningOf(older, 'nodes-distrust'))).toMatchObject({ some: [node.id] })
  expect((await operate(['status', '--data', at('older')])).stdout).toContain('If the root was rotated after')
})

it('replicas ask for a new backup after a root rotation, although no backup is recorded', async () => {
  const { at, openReplica } = setUp()
  const manager = await openReplica()
  expect(await warningOf(manager, 'backup-outdated')).toBe(null)
  await manager.root.rotate()
  await manager.root.rotated()
  expect(await warningOf(manager, 'backup-outdated')).toMatchObject({ count: 1 })
  await manager.backup(at('backup'))
  expect(await warningOf(manager, 'backup-outdated')).toBe(null)
})

it('each replica names a value that a dump has lost, and can end it', async () => {
  const { openReplica, start, save } = setUp()
  const first = await openReplica()
  const { agent } = await start('node', first)
  const restore = save()
  await first.secrets.import('pay=heron', { grant: { nodeId: agent.id } })
  await agent.secrets.get('pay')
  await first.close()
  restore()
  await openReplica({ listen: first.address })
  const other = await openReplica()
  expect(await until('the warning', () => warningOf(other, 'secrets-lost'))).toMatchObject({ count: 1 })
  await until('the detection', () => warningOf(other, 'restored'))
  const read = async () => await agent.secrets.get('pay').then(String, () => 'ended')
  expect(await read()).toBe('heron')
  await other.secrets.remove('pay')
  await until('the end', async () => (await read()) === 'ended')
})
