import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'

/** A process with a worker thread. The thread starts a task without isolation, and then ends. */
const HOST = `
const { Worker } = require('node:worker_threads')
const thread = new Worker(\`
  const { parentPort } = require('node:worker_threads')
  import(process.env.SECRETS).then(async ({ startTask }) => {
    const plan = { level: 'directory', command: '/bin/sleep', args: ['60'], env: {}, cwd: '/', secretsDirectory: '/' }
    const { pid } = await startTask(plan)
    const { readFileSync, readlinkSync } = require('node:fs')
    // The programs before sleep could still ask for a signal at the end of this thread.
    while (readFileSync('/proc/' + pid + '/comm', 'utf8').trim() !== 'sleep') await new Promise(setImmediate)
    parentPort.postMessage(pid + ' /proc/' + readlinkSync('/proc/thread-self'))
  })
  setInterval(() => {}, 1000)
\`, { eval: true })
thread.once('message', async (line) => {
  await thread.terminate()
  console.log(line)
})
setInterval(() => {}, 1000)
`

/** Returns the letter of a process's state; `X` after its end. */
const stateOf = (pid: string): string => {
  try {
    return /^State:\s+(\w)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 'X'
  } catch {
    return 'X'
  }
}

it(
  'a task that a worker thread has started outlives the thread, and not the process',
  requires('Linux', 'setpriv'),
  async () => {
    const SECRETS = pathToFileURL(`${import.meta.dirname}/../../../../dist/secrets/node/parts.js`).href
    const host = spawn(process.execPath, ['-e', HOST], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, SECRETS },
    })
    onTestFinished(() => void host.kill('SIGKILL'))
    const [line] = (await once(createInterface(host.stdout), 'line')) as [string]
    const [pid = '', thread = ''] = line.split(' ')
    await until('the end of the thread', () => !existsSync(thread))
    // A process that has got SIGKILL does not stop.
    process.kill(Number(pid), 'SIGSTOP')
    await until('the effect of the signal', () => 'TZX'.includes(stateOf(pid)))
    expect(stateOf(pid)).toBe('T')
    process.kill(Number(pid), 'SIGCONT')
    host.kill('SIGKILL')
    await until('the end of the task', () => 'ZX'.includes(stateOf(pid)))
  },
)
