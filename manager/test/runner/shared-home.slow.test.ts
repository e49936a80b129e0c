import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isRoot } from '../../../test/packages/secrets/node/tmpfs-root.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import { NOBODY, noOrdinaryUser, Sandbox } from '../cluster/support/cluster-processes.ts'

const missing = isRoot ? noOrdinaryUser() : null

/** Prints each attempt that succeeds. */
const ATTEMPTS = `cd "$1"; exec >report 2>/dev/null
for cache in .cache/leastwise real/xdg/leastwise; do touch $cache/planted; done
grep -q . token && echo read the token
cp -r token /tmp/copy || echo cannot copy a directory with the token
for each in token .cache .cache/leastwise real real/xdg var var/lib var/lib/data app app/uploads; do
  mv $each $each.moved && echo moved $each
done
touch file && ln file .cache/file && ln file var/lib/file && ln file app/uploads/file && echo linked a file
mv other renamed && echo moved other`

it.skipIf(missing !== null)(
  `a task in the shared home of its worker cannot replace the caches, the data or the token${missing === null ? '' : ` (skipped: ${missing})`}`,
  async (context) => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const home = sandbox.path('home')
    for (const path of ['var/lib', 'real/xdg', 'app/uploads', 'other'])
      mkdirSync(join(home, path), { recursive: true, mode: 0o700 })
    symlinkSync('real/xdg', join(home, 'xdg'))
    writeFileSync(join(home, 'token'), manager.workerToken, { mode: 0o600 })
    if (isRoot) execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, home])
    const words = ['worker', '--data', 'var/lib/data', '--join', manager.address, '--token-file', 'token']
    const worker = sandbox.start([...words, '--share', home, '--share', 'app/uploads'], {
      asNobody: isRoot,
      cwd: home,
      env: { HOME: home, XDG_CACHE_HOME: join(home, 'xdg') },
    })
    const { nodeId } = await worker.wait('joined')
    await worker.wait('session')
    const command = ['sh', '-c', ATTEMPTS, 'sh', home]
    const { id } = await manager.call<TaskAnswer>('task/run', { node: nodeId, secrets: [], command })
    const { isolation } = await worker.wait('task-started', ({ taskId }) => taskId === id)
    context.skip(isolation !== 'namespace', 'this machine allows an ordinary user no namespaces')
    await worker.wait('task-ended', ({ taskId }) => taskId === id)
    expect(readFileSync(join(home, 'report'), 'utf8')).toBe('linked a file\nmoved other\n')
    // The worker has no compiled code there either, because a task can replace the link.
    for (const cache of ['.cache', 'xdg']) expect(readdirSync(join(home, cache, 'leastwise'))).toEqual([])
    expect(worker.stderr()).toContain(`tasks can read ${join(home, 'token')} if it is replaced`)
    expect(worker.stderr()).toContain(`tasks can replace the link ${join(home, 'xdg')}`)
  },
)
