// A process gives each of these warnings only once, so each case has a process of its own.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { Sandbox } from '../cluster/support/cluster-processes.ts'

/** Opens and closes one node after another, and prints the warnings about shared files after each. */
const PROGRAM = `import { openManager, openNode } from '@leastwise/cluster'
  import { clearWrapper } from '@leastwise/identity/node/parts'
  import { createPublisher } from '@leastwise/trust/node'
  process.chdir(process.argv[1])
  const warnings = []
  process.on('warning', ({ code, message }) => code === 'LEASTWISE_SHARE' && warnings.push(message))
  const publisher = await createPublisher({ directory: 'trust', wrapper: clearWrapper })
  await publisher.createZone({ zone: 'pay', rescue: 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9' })
  const readerKey = await publisher.addReader({ zone: 'pay', name: 'first' })
  const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', trustPublic: 'trust/public' })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay', uses: 4 })
  const cases = { plain: {}, on: { readerKey, ephemeral: true }, off: { readerKey, ephemeral: false }, unset: { readerKey } }
  const seen = {}
  for (const [directory, options] of Object.entries(cases)) {
    await (await openNode({ directory, managers: [manager.address], token, ...options })).close()
    seen[directory] = warnings.splice(0)
  }
  await manager.close()
  console.log(JSON.stringify(seen))`

it('warns of /tmp only under root, with a reader key and without the option ephemeral', requires('tmpfs'), async () => {
  const args = ['--input-type=module', '-e', PROGRAM, tempDir()]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
  const warning: unknown = expect.stringMatching(/^under root, all programs share \/tmp, .* with --ephemeral/)
  const unset = process.geteuid?.() === 0 ? [warning] : []
  expect(JSON.parse(stdout)).toEqual({ plain: [], on: [], off: [], unset })
})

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
    expect(stderr).toMatch(/LEASTWISE_SHARE.* this machine has no mount namespaces, so an ephemeral program/)
    expect(stderr).not.toContain('task.start')
  })
})
