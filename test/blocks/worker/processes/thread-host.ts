// A process whose worker runs in a thread, and has started one program. A test ends the thread or the process.

import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished } from 'vitest'
import { freshRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import type { Need } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'

interface Machine {
  readonly name: string
  readonly level: string
  readonly platform: NodeJS.Platform
  /** A pattern of the paths that the worker does not find. */
  readonly absent: string
  readonly needs: readonly Need[]
  /** How long the worker stands still before it starts the keeper of a program. */
  readonly keeperDelayMs?: number
}

const MAC: Machine = {
  name: 'on a Mac',
  level: 'directory',
  platform: 'darwin',
  absent: '^/proc|setpriv$',
  needs: ['tmpfs'],
}

export const MACHINES: readonly Machine[] = [
  { name: 'with namespaces', level: 'namespace', platform: 'linux', absent: '^$', needs: ['namespaces'] },
  { name: 'in a container', level: 'uid', platform: 'linux', absent: '/unshare$', needs: ['root', 'tmpfs', 'setpriv'] },
  { name: 'without isolation', level: 'directory', platform: 'linux', absent: 'mountinfo$', needs: ['setpriv'] },
  MAC,
  { ...MAC, name: 'on a Mac whose keeper starts late', keeperDelayMs: 500 },
]

const PRELUDE = `const fs = require('node:fs')
  const { absent, command, directory, keeperDelayMs = 0, platform, tmpfs } = require('node:worker_threads').workerData
  Object.defineProperty(process, 'platform', { value: platform })
  for (const name of ['accessSync', 'existsSync']) {
    const call = fs[name]
    fs[name] = (path, ...rest) => call(new RegExp(absent).test(path) ? '/absent' : path, ...rest)
  }
  // The keeper of a program is the shell whose last argument is the pid of this process.
  const childProcess = require('node:child_process')
  const { spawn } = childProcess
  childProcess.spawn = (program, args, ...rest) => {
    if (args.at(-1) === String(process.pid)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, keeperDelayMs)
    return spawn(program, args, ...rest)
  }
  require('node:module').syncBuiltinESMExports()`

const HOST = `const [code, workerData] = JSON.parse(process.argv[1])
  const thread = new (require('node:worker_threads').Worker)(code, { eval: true, workerData })
  process.stdin.on('data', () => thread.terminate().then(() => console.log('terminated')))`

function readCommandLine(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8')
  } catch {
    return ''
  }
}

const findSleepers = (seconds: string): readonly number[] =>
  readdirSync('/proc')
    .filter((pid) => readCommandLine(pid) === `sleep\0${seconds}\0`)
    .map(Number)

function levelOf(pid: number): string {
  if (readlinkSync(`/proc/${pid}/ns/pid`) !== readlinkSync('/proc/self/ns/pid')) return 'namespace'
  return statSync(`/proc/${pid}`).uid === process.geteuid?.() ? 'directory' : 'uid'
}

/**
 * Expects that the end of the thread or of its process ends all processes of a program.
 *
 * @param worker - The thread's code. It starts the words in `command`, and may use the empty `directory` and `tmpfs`.
 */
export async function expectEndOfProgram(worker: string, machine: Machine, end: 'thread' | 'process'): Promise<void> {
  const [seconds, directory] = [`600.${randomInt(1e9)}`, tempDir()]
  // Only level `directory` lets a process escape by leaving its group.
  const command = ['sh', '-c', `${machine.level === 'directory' ? '' : 'setsid'} sleep ${seconds} & sleep ${seconds}`]
  const code = `${PRELUDE}\nvoid (async () => {\n${worker}\n})()`
  const input = JSON.stringify([code, { ...machine, command, directory, tmpfs: freshRoot() }])
  const host = spawn(process.execPath, ['-e', HOST, input], {
    cwd: join(import.meta.dirname, '../../../..'),
    env: { TMPDIR: directory },
  })
  onTestFinished(() => {
    host.kill('SIGKILL')
    for (const pid of findSleepers(seconds)) process.kill(pid, 'SIGKILL')
  })
  const stderr = text(host.stderr)
  await until('the start of the program', async () => {
    if (host.exitCode !== null) throw new Error(await stderr)
    return findSleepers(seconds).length === 2
  })
  expect(levelOf(findSleepers(seconds)[0]!)).toBe(machine.level)

  if (end === 'process') host.kill('SIGKILL')
  else {
    host.stdin.write('\n')
    await once(host.stdout, 'data')
  }
  await until('the end of the program', () => findSleepers(seconds).length === 0)
  expect(host.exitCode).toBeNull()
}
