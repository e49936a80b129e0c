// A process gives each warning only once, so each case has a process of its own.

import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { Sandbox } from '../cluster/support/cluster-processes.ts'

describe('worker --ephemeral', requires('root', 'namespaces'), () => {
  async function runInHome(through: readonly string[]): Promise<string> {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const worker = await sandbox.worker(manager, 'worker', { through, more: ['--ephemeral'] })
    await manager.call('task/run', { service: 'job', command: ['sh', '-c', 'echo "in $PWD"'], secrets: [] })
    await worker.process.wait('task-ended')
    return (await worker.process.kill('SIGTERM')).stderr
  }

  it('starts a task in its home, without a warning', async () => {
    const stderr = await runInHome([])
    expect(stderr).toContain('in /dev/shm/leastwise-home\n')
    expect(stderr).not.toContain('LEASTWISE_SHARE')
  })

  it('says what is missing without namespaces, and names no call of the SDK', async () => {
    const stderr = await runInHome(['setpriv', '--bounding-set', '-sys_admin', '--inh-caps', '-sys_admin'])
    expect(stderr).toMatch(/in \/tmp\/ephemeral-\w+\/home\n/)
    expect(stderr).toMatch(/LEASTWISE_SHARE.* this machine has no mount namespaces, so a program/)
    expect(stderr).not.toContain('task.start')
  })
})
