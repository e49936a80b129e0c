import { chownSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { ENTER_ROOT_WITH_OLD } from '../../../test/support/root-with-old.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import { NOBODY, noOrdinaryUser, Sandbox } from '../cluster/support/cluster-processes.ts'

it(
  'a task keeps the files of a shared directory below /old',
  requires('mount', 'user namespaces'),
  async ({ skip }) => {
    skip(noOrdinaryUser() !== null, noOrdinaryUser() ?? '')
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const through = [
      ...['unshare', '--mount', 'sh', '-ec', `${ENTER_ROOT_WITH_OLD}\nexec "$@"`, 'sh'],
      ...['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'],
    ]
    const [home, token] = [sandbox.path('home'), sandbox.path('home/token')]
    mkdirSync(home)
    writeFileSync(token, manager.workerToken, { mode: 0o600 })
    for (const path of [home, token]) chownSync(path, NOBODY, NOBODY)
    const more = ['--token-file', token, '--share', '/old/reports']
    const worker = await sandbox.worker(manager, 'home/worker', { token: null, through, more })
    const command = ['grep', '-q', 'figures', '/old/reports/march']
    const { id } = await manager.call<TaskAnswer>('task/run', { node: worker.nodeId, secrets: [], command })
    const ended = await worker.process.wait('task-ended', ({ taskId }) => taskId === id)
    expect(existsSync(`/proc/${worker.process.pid}/root/old/reports/march`)).toBe(true)
    expect(ended).toMatchObject({ exitCode: 0 })
  },
)
