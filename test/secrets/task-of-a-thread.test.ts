import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'

/** A process with a worker thread. The thread starts a task without isolation, and then ends. */
const HOST = `
const { Worker } = require('node:worker_threads')
const thread = new Worker(\`
  const { parentPort } = require('node:worker_threads')
  import(process.env.SECRETS).then(async ({ startTask }) => {
    const plan = { level: 'directory', command: '/bin/sleep', args: ['60'], env: {}, cwd: '/', secretsDirectory: '/' }
    const { pid } = await startTask(plan)
    parentPort.postMessage(pid)
  })
  setInterval(() => {}, 1000)
\`, { eval: true })
thread.once('message', async (pid) => {
  await thread.terminate()
  console.log(pid)
})
setInterval(() => {}, 1000)
`

const isAlive = (pid: number): boolean => {
  try {
    return !/^State:\s+[ZX]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
  } catch {
    return false
  }
}
const pause = async (ms: number): Promise<void> => {
  await new Promise((resolve) => setTimeout(resolve, ms))
}

it('a task that a worker thread has started outlives the thread, and not the process', async () => {
  const SECRETS = pathToFileURL(`${import.meta.dirname}/../../packages/secrets/dist/node/index.js`).href
  const host = spawn(process.execPath, ['-e', HOST], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, SECRETS },
  })
  onTestFinished(() => void host.kill('SIGKILL'))
  const [line] = (await once(createInterface(host.stdout), 'line')) as [string]
  const pid = Number(line)
  await pause(300)
  expect(isAlive(pid)).toBe(true)
  host.kill('SIGKILL')
  while (isAlive(pid)) await pause(20)
})
