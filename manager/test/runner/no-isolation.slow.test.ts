import { join } from 'node:path'
import { type NodeEvent, type NodeOptions, openManager, openNode, runWithSecrets } from 'leastwise'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { listBlocksToHide } from '../../../blocks/worker/src/isolation/exposed-files.ts'
import { failWith, mockFs } from '../../../test/packages/secrets/node/mock-fs.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { findProgramObstacle } from '../../packages/runner/src/programs/program-obstacle.ts'

const READY = { readyWithinMs: 60_000 }

async function openCluster(options: Partial<NodeOptions> = {}) {
  const directory = tempDir()
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  const { token } = await manager.tokens.create({ role: 'worker' })
  const events: NodeEvent[] = []
  const joining = { directory: join(directory, 'node'), managers: [manager.address], token }
  const node = await openNode({ ...joining, onEvent: (event) => events.push(event), ...options })
  onTestFinished(node.close)
  const run = async (work: { command: [string] } | { handler: string }) =>
    await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, ...work }, READY)).id)
  return { directory, manager, node, run, obstacles: events.filter(({ event }) => event === 'programs-unavailable') }
}

describe('a node without root on a machine without namespaces', requires('tmpfs'), () => {
  async function openWithoutIsolation(options: Partial<NodeOptions> = {}) {
    mockFs('accessSync', /\/unshare$/, failWith('ENOENT'))
    // The files of this process keep their owner, so only the probe may take it for an ordinary user.
    const realUid = process.geteuid!()
    const isProbe = (): boolean => new Error('stack').stack?.includes('probeLevels') === true
    using _user = vi.spyOn(process, 'geteuid').mockImplementation(() => (isProbe() ? 1000 : realUid))
    return await openCluster(options)
  }

  it('starts no program, and names the remedy on both sides', async () => {
    const { manager, node, run, obstacles } = await openWithoutIsolation()
    const remedy: unknown = expect.stringContaining('--allow-no-isolation')
    expect(obstacles).toMatchObject([{ code: 'ISOLATION_UNAVAILABLE', message: remedy }])
    expect(await run({ command: ['true'] })).toMatchObject({ state: 'rejected', message: remedy })
    const anywhere = manager.tasks.create({ command: ['true'] }, { readyWithinMs: 0 })
    await expect(anywhere).rejects.toMatchObject({ code: 'NO_NODE_READY', message: remedy })
    node.run('spawn', async (task) => {
      await expect(task.spawn('true')).rejects.toThrowCode('ISOLATION_UNAVAILABLE')
    })
    expect(await run({ handler: 'spawn' })).toMatchObject({ state: 'complete' })
    expect(await runWithSecrets({}, ['true'])).toEqual({ code: 0, signal: null })
  })

  it('starts programs with allowNoIsolation', async () => {
    const { run, obstacles } = await openWithoutIsolation({ allowNoIsolation: true })
    expect([await run({ command: ['true'] }), obstacles]).toMatchObject([{ state: 'complete' }, []])
  })
})

it.each([
  ['under root', { root: true, hasReaderKey: false }],
  ['with a reader key', { root: false, hasReaderKey: true }],
])('allowNoIsolation starts no program %s', (_title, { root, hasReaderKey }) => {
  const programs = { unshare: null, setpriv: null, mount: null, sh: null }
  const capabilities = { root, levels: ['directory'], runSecrets: false, programs } as const
  const obstacle = findProgramObstacle({ capabilities, hasReaderKey, allowNoIsolation: true })
  expect(obstacle).toMatchObject({ code: 'ISOLATION_UNAVAILABLE' })
})

it('hides the directories of an open manager and an open node in a share', requires('tmpfs'), async () => {
  const { directory, manager, node } = await openCluster()
  expect(listBlocksToHide('/', [directory], [])).toEqual([join(directory, 'manager'), join(directory, 'node')])
  for (const each of [node, manager]) await each.close()
  expect(listBlocksToHide('/', [directory], [])).toEqual([])
})
