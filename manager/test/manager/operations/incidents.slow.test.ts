import { mkdirSync, readdirSync, watch } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, type Manager, type ManagerEvent, openManager, restoreManager } from 'leastwise'
import { memoryEtcd } from 'leastwise/raftlog-etcd'
import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import type { StatePart } from '../../../packages/manager/src/state/state-part.ts'
import { createEtcdSharedLog } from '../../../packages/manager/src/stores/etcd/etcd-log.ts'
import { operate } from '../../cluster/support/operator-command.ts'

function closedAtEnd<Opened extends Pick<Manager, 'close'>>(opened: Opened): Opened {
  onTestFinished(opened.close)
  return opened
}

/** Two locked managers that share a log, and have keys for tasks. */
async function startTwoManagers() {
  const [root, unlockKey] = [tempDir(), createUnlockKey()]
  const log = createEtcdSharedLog(memoryEtcd({ clock: Date }).connect, null)
  const open = async (name: string, more: object): Promise<Manager> =>
    closedAtEnd(await openManager({ directory: join(root, name), listen: '127.0.0.1:0', log, unlockKey, ...more }))
  const first = await open('first', { trustDomain: 'mill.example', issuer: 'https://mill.example' })
  const { token } = await first.tokens.create({ role: 'manager' })
  const eventsOfSecond: string[] = []
  const onEvent = ({ event }: ManagerEvent): number => eventsOfSecond.push(event)
  const second = await open('second', { managers: [first.address], token, onEvent })
  await first.sync()
  const type = async (...words: string[]) => await operate([...words, '--data', join(root, 'first')])
  return { root, unlockKey, first, second, eventsOfSecond, type }
}

it('a state part must declare its response to each kind of incident', () => {
  type Part = StatePart<null, never, never>
  expectTypeOf<Omit<Part, 'incidents'>>().not.toExtend<Part>()
  expectTypeOf<keyof Part['incidents']>().toEqualTypeOf<'breakIn' | 'restore' | 'retirement'>()
  expectTypeOf<Part['incidents']>().toEqualTypeOf<Required<Part['incidents']>>()
})

it('a state part must declare who can read a secret because of it', () => {
  type Part = StatePart<null, never, never>
  expectTypeOf<Omit<Part, 'readers'>>().not.toExtend<Part>()
})

describe('retiring a manager', { timeout: 60_000 }, () => {
  it.each(['demote', 'rm'])('with node %s says which servers need new keys', async (verb) => {
    const { first, second, type } = await startTwoManagers()
    const before = await first.ca.tasks()
    const { code, stdout, stderr } = await type('node', verb, second.id)
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^\w+ .*connection\(s\) cut\n$/)])
    for (const command of ['root status', 'ca tasks', 'oidc export DIR'])
      expect(stderr).toContain(`leastwise ${command}`)
    await until('new keys', async () => (await first.ca.tasks().catch(() => before)).pem !== before.pem)
  })

  it.each([
    ['evict', 'NODE_EVICTED', 1],
    ['demote', 'NODE_DEMOTED', 0],
  ] as const)('with nodes.%s ends the manager without a failed job', async (verb, code, warnings) => {
    const { first, second, eventsOfSecond } = await startTwoManagers()
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const ended = expect(second.closed).rejects.toThrowCode(code)
    await first.nodes[verb](second.id)
    await ended
    expect(eventsOfSecond.filter((event) => event.endsWith('failed'))).toEqual(['failed'])
    const warning = [expect.stringContaining('leastwise ca tasks'), { code: 'LEASTWISE_RETIREMENT' }]
    expect(warn.mock.calls).toEqual(Array(warnings).fill(warning))
  })

  it('replaces the keys also after the log has moved from etcd into a directory', async () => {
    const { root, unlockKey, first, second } = await startTwoManagers()
    const [file, directory] = [join(root, 'backup'), join(root, 'restored')]
    await first.backup(file)
    const { steps } = await restoreManager({ file, unlockKey, directory })
    expect(steps.map(({ command }) => command.join(' '))).toEqual([
      'root status',
      'oidc rotate --all',
      'node ls',
      'identity ls',
      'task ls',
    ])
    const restored = closedAtEnd(await openManager({ directory, listen: '127.0.0.1:0', unlockKey }))
    const answer = await restored.nodes.demote(second.id)
    expect(answer.steps?.map(({ id }) => id)).toEqual(['root', 'certificates of tasks', 'JWTs of tasks', second.id])
    expect(restored.root.status().phase).not.toBe('idle')
  })
})

it('a directory with an interrupted restore founds no cluster, and takes the restore again', async () => {
  const [root, unlockKey, listen] = [tempDir(), createUnlockKey(), '127.0.0.1:0']
  const [file, directory] = [join(root, 'backup'), join(root, 'restored')]
  await using lost = await openManager({ directory: join(root, 'lost'), listen, unlockKey })
  await lost.backup(file)
  const [watched, seen] = [tempDir(), new Set<string | null>()]
  const watcher = watch(watched, (_kind, name) => seen.add(name))
  await restoreManager({ file, unlockKey, directory: watched })
  await until('the end of the restore', () => seen.has('state')).finally(() => watcher.close())
  expect(seen).toContain('restoring')

  mkdirSync(join(directory, 'restoring/log'), { recursive: true, mode: 0o700 })
  await expect(openManager({ directory, listen, unlockKey })).rejects.toThrowCode('RESTORE_UNFINISHED')
  await restoreManager({ file, unlockKey, directory })
  expect(readdirSync(directory)).not.toContain('restoring')
  await using restored = await openManager({ directory, listen, unlockKey })
  expect(restored.clusterId).toBe(lost.clusterId)
}, 60_000)
