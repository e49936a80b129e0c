import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { launchScript } from '../../../../blocks/worker/src/isolation/isolation-script.ts'
import { requires } from '../../../support/probes.ts'

/** Stands for the child of `unshare` that has missed its parent-death signal: it goes on after its host's end. */
const ORPHAN = `echo waits
while [ "$(cut -d " " -f 4 /proc/$$/stat)" = "$PPID" ]; do sleep 0.05; done
${launchScript(0)}`

const MODULES: Readonly<Record<string, string>> = {
  startTask: 'leastwise/secrets/node/parts',
  startWatchedTask: '@leastwise/worker/processes/watched-start.ts',
}

it.each([
  ['startTask', "{ stdio: 'inherit' }", 'ran\n'],
  ['startWatchedTask', "'inherit'", ''],
])(
  'the orphan of a host that is killed in %s(plan, %s) prints %j',
  requires('Linux'),
  async (call, options, printed) => {
    const args = ['-c', ORPHAN, 'sh', '/bin/echo', 'ran']
    const plan = { level: 'namespace', command: '/bin/sh', args, env: {}, cwd: '/', secretsDirectory: '/' }
    const code = `import { ${call} } from '${MODULES[call]}'
    await ${call}(${JSON.stringify(plan)}, ${options})`
    const host = spawn(process.execPath, ['--input-type=module', '-e', code], { cwd: import.meta.dirname })
    onTestFinished(() => void host.kill('SIGKILL'))
    await once(host.stdout, 'readable')
    const output = text(host.stdout)
    host.kill('SIGKILL')
    expect(await output).toBe(`waits\n${printed}`)
  },
)
