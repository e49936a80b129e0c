import { type Manager, openManager } from 'leastwise'
import { memoryEtcd } from 'leastwise/raftlog-etcd'
import { expect, it, onTestFinished, vi } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createEtcdSharedLog } from '../../../packages/manager/src/stores/etcd/etcd-log.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { createPageReader } from '../../console/page-text.ts'

const listen = '127.0.0.1:0'

const lostCountOf = (manager: Manager): number =>
  Number(/^leastwise_warnings\{kind="nodes-lost"\} (\d+)$/m.exec(manager.metrics())![1])

/** Returns a function that moves the clock of this process forward. */
function controlClock(): (ms: number) => void {
  const { now } = Date
  let aheadMs = 0
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs)
  onTestFinished(() => clock.mockRestore())
  return (ms) => {
    aheadMs += ms
  }
}

it('status, metrics and console warn of a manager that is gone, until it is back or removed', async () => {
  const advance = controlClock()
  const log = createEtcdSharedLog(memoryEtcd({ clock: { now: () => 0 } }).connect, null)
  const directory = tempDir()
  const first = closedAtEnd(await openManager({ directory, listen, log }))
  const { token } = await first.tokens.create({ role: 'manager' })
  const joining = { directory: tempDir(), listen, log, managers: [first.address] as const, token }
  const startSecond = async (): Promise<Manager> => {
    const manager = closedAtEnd(await openManager(joining))
    await first.sync()
    await until('its arrival', () => first.nodes.inspect(manager.id).state === 'ready')
    return manager
  }
  const lose = async (manager: Manager): Promise<void> => {
    await manager.close()
    await until('its absence', () => first.nodes.inspect(manager.id).state !== 'ready')
    advance(10_000)
  }

  const second = await startSecond()
  advance(10_000)
  expect(lostCountOf(first)).toBe(0)

  await lose(second)
  expect(lostCountOf(first)).toBe(1)
  const { stdout } = await operate(['status', '--data', directory])
  expect(stdout).toContain(`! 1 manager cannot be reached: ${second.id}. Start it again.`)
  expect((await createPageReader(first)('/')).text).toContain('1 manager cannot be reached')

  const again = await startSecond()
  expect(lostCountOf(first)).toBe(0)

  await lose(again)
  await first.nodes.evict(again.id)
  expect(lostCountOf(first)).toBe(0)
})

it('a manager that joins just after a root rotation does not take an idle one for lost', async () => {
  const advance = controlClock()
  const log = createEtcdSharedLog(memoryEtcd({ clock: { now: () => 0 } }).connect, null)
  const first = closedAtEnd(await openManager({ directory: tempDir(), listen, log }))
  await first.root.rotate({ exposed: true })
  await first.root.rotated()

  const { token } = await first.tokens.create({ role: 'manager' })
  const second = closedAtEnd(await openManager({ directory: tempDir(), listen, log, managers: [first.address], token }))
  await expect.poll(() => second.nodes.inspect(first.id).state, { timeout: 10_000 }).toBe('ready')
  advance(10_000)
  expect(lostCountOf(second)).toBe(0)
})
