import { text } from 'node:stream/consumers'
import { expect, it, vi } from 'vitest'
import { startTask } from '../../../../blocks/worker/src/processes/start-task.ts'
import { requires } from '../../../support/probes.ts'

vi.mock(import('node:worker_threads'), async (original) => ({ ...(await original()), isMainThread: false }))
// The `setpriv` of BusyBox gets no `--pdeathsig`, so that of the task is the first one.
vi.mock(import('../../../../blocks/worker/src/isolation/system-programs.ts'), async (original) => ({
  ...(await original()),
  lacksOption: () => true,
}))

it("a worker thread leaves a task's own argument --pdeathsig alone", requires('Linux', 'setpriv'), async () => {
  const args = ['--pdeathsig', 'TERM']
  const plan = { level: 'directory', command: '/bin/echo', args, env: {}, cwd: '/', secretsDirectory: '/' } as const
  const { child, exited } = await startTask(plan, { stdio: 'pipe' })
  expect(await text(child.stdout!)).toBe('--pdeathsig TERM\n')
  expect(await exited).toMatchObject({ code: 0 })
})
