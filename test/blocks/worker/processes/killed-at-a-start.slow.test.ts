import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { findProgram } from '../../../../blocks/worker/src/isolation/system-programs.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'

const SECRETS = pathToFileURL(`${import.meta.dirname}/../../../../dist/secrets/node/parts.js`).href

/**
 * A worker thread that starts a task, and prints a line of JSON. `DELAY` names the step that a busy machine delays:
 *
 * - `host`: the thread hangs directly after the start of the task.
 * - `keeper`: the keeper's shell starts only after this process has ended.
 */
const THREAD = `
const processes = require('node:child_process')
const { writeSync } = require('node:fs')
const print = (value) => writeSync(1, JSON.stringify(value) + '\\n')
const { spawn } = processes
const LATE = 'while [ "$(cut -d " " -f 4 /proc/$$/stat)" = $0 ]; do sleep 0.05; done; exec "$@"'
processes.spawn = (command, args, options) => {
  const isKeeper = args[0] === '-c'
  if (isKeeper && process.env.DELAY === 'keeper')
    return spawn(command, ['-c', LATE, String(process.pid), command, ...args], options)
  const child = spawn(command, args, options)
  if (!isKeeper && process.env.DELAY === 'host') {
    print({ pid: child.pid })
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  }
  return child
}
require('node:module').syncBuiltinESMExports()
import(process.env.SECRETS).then(async ({ startTask }) => {
  const { pid, child } = await startTask(JSON.parse(process.env.PLAN), JSON.parse(process.env.OPTIONS))
  print({ pid, streams: child.stdio.filter(Boolean).length })
})
`
const HOST = `new (require('node:worker_threads').Worker)(${JSON.stringify(THREAD)}, { eval: true })`

/** Returns the name and the state of a process, as in `(sleep) S`. */
function statusOf(pid: number): string {
  try {
    return /\(.*\) \w/.exec(readFileSync(`/proc/${pid}/stat`, 'utf8'))?.[0] ?? ''
  } catch {
    return '() X'
  }
}

const isSocket = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isSocket() === true
const hasEnded = (pid: number): boolean => /[ZX]$/.test(statusOf(pid))

/** Node closes a low descriptor for its children, so only one behind a gap counts as inherited. */
const WITH_INHERITED_FILE = [...Array.from({ length: 37 }, () => 'ignore' as const), 2]

async function startHost(plan: object, DELAY: string, options = {}, furtherStreams: typeof WITH_INHERITED_FILE = []) {
  const PLAN = JSON.stringify({ ...plan, env: {}, cwd: '/', secretsDirectory: '/' })
  const env = { ...process.env, SECRETS, PLAN, DELAY, OPTIONS: JSON.stringify(options) }
  const host = spawn(process.execPath, ['-e', HOST], { stdio: ['ignore', 'pipe', 'inherit', ...furtherStreams], env })
  onTestFinished(() => void host.kill('SIGKILL'))
  const [line] = (await once(createInterface(host.stdout!), 'line')) as [string]
  const task = JSON.parse(line) as { pid: number; streams?: number }
  onTestFinished(() => {
    if (!hasEnded(task.pid)) process.kill(task.pid, 'SIGKILL')
  })
  return { host, ...task }
}

describe.each([
  { level: 'directory', command: '/bin/sleep', args: ['600'] },
  { level: 'namespace', command: findProgram('setpriv'), args: ['--pdeathsig', 'KILL', '/bin/sleep', '600'] },
])('a task of a worker thread at the level $level', { timeout: 90_000 }, (plan) => {
  it('ends if the process is killed before it has started the keeper', requires('setpriv'), async () => {
    const { host, pid } = await startHost(plan, 'host')
    await until('the wait of the task', () => /^\((sh|sleep)\) S$/.test(statusOf(pid)))
    host.kill('SIGKILL')
    await until('the end of the task', () => hasEnded(pid))
  })

  it('ends if the process is killed before the keeper has looked at it', requires('setpriv'), async () => {
    const { host, pid } = await startHost(plan, 'keeper')
    await until('the start of the program', () => statusOf(pid) === '(sleep) S')
    host.kill('SIGKILL')
    await until('the end of the task', () => hasEnded(pid))
  })

  it('has only the streams that the host has asked for', requires('setpriv'), async () => {
    const { pid, streams } = await startHost(plan, 'nothing')
    await until('the start of the program', () => statusOf(pid) === '(sleep) S')
    const sockets = readdirSync(`/proc/${pid}/fd`).filter((name) => isSocket(`/proc/${pid}/fd/${name}`))
    expect({ streams, sockets }).toEqual({ streams: 0, sockets: [] })
  })

  it('gets no pipe for an omitted output if the host has inherited a file', requires('setpriv'), async () => {
    const { streams } = await startHost(plan, 'nothing', { stdio: ['pipe'] }, WITH_INHERITED_FILE)
    expect(streams).toBe(1)
  })
})
