import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { USER_AGENT_HEADER, withoutPrototype } from '@leastwise/base'
import { CONTAINER_OWNER_LABELS } from '../container-config.ts'
import { MAX_SIGNAL_NUMBER, STOP_COMMAND } from '../running/stop-behind-shell.ts'

/**
 * The source of a program that stops and removes all containers with a given label. Each gets its stop signal and its
 * grace period. The program ends after two consecutive empty container lists, because the engine may still be creating
 * a container during the first listing. The program also ends one minute after the last grace period, or if the
 * directory of the engine's socket no longer exists.
 *
 * In a cleanup container, the program first waits for the end of the worker's container, and it spares its own one.
 */
const CONTAINER_CLEANUP_PROGRAM = `
const [socketPath, label, workerContainer, ownName] = process.argv.slice(1)
for (const name of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(name, () => workerContainer && process.exit())
const headers = ${JSON.stringify({ ...USER_AGENT_HEADER, 'content-type': 'application/json' })}
const send = (method, path, body) => new Promise((resolve, reject) => {
  require('node:http').request({ socketPath, method, path, headers, agent: false }, resolve).on('error', reject).end(body)
})
const ask = async (method, path, body) => {
  const version = (await send('GET', '/_ping')).resume().headers['api-version']
  return require('node:stream/consumers').text(await send(method, (version ? '/v' + version : '') + path, JSON.stringify(body)))
}
let endsAt = 0
const allow = (ms) => (endsAt = Math.max(endsAt, performance.now() + ms + 60000))
const askToEnd = async (path, signal) => {
  const number = require('node:os').constants.signals[signal.toUpperCase().replace(/^(SIG)?/, 'SIG')] ?? Number(signal)
  const stopBehindShell = async () => {
    const body = { Cmd: [...${JSON.stringify(STOP_COMMAND)}, String(number)], AttachStdout: true }
    await ask('POST', '/exec/' + JSON.parse(await ask('POST', path + '/exec', body)).Id + '/start', {})
  }
  if (number <= ${MAX_SIGNAL_NUMBER}) await stopBehindShell().catch(() => {})
  await ask('POST', path + '/kill?signal=' + encodeURIComponent(signal))
  await ask('POST', path + '/wait')
}
const asked = new Set()
const stopAndRemove = async ({ Id, State }) => {
  const path = '/containers/' + Id
  const { StopSignal, StopTimeout = 0 } = State === 'running' && JSON.parse(await ask('GET', path + '/json')).Config || {}
  if (StopTimeout > 0) {
    if (!asked.has(Id)) allow(1000 * StopTimeout)
    asked.add(Id)
    const grace = new Promise((resolve) => setTimeout(resolve, 1000 * StopTimeout).unref())
    await Promise.race([askToEnd(path, StopSignal || 'SIGTERM'), grace])
  }
  await ask('DELETE', path + '?force=1&v=1')
}
const sweep = async () => {
  const filters = encodeURIComponent(JSON.stringify({ label: [label] }))
  const found = JSON.parse(await ask('GET', '/containers/json?all=1&filters=' + filters))
    .filter(({ Names }) => !Names.includes('/' + ownName))
  await Promise.allSettled(found.map(stopAndRemove))
  return found.length === 0
}
const pause = () => new Promise((resolve) => setTimeout(resolve, 500))
const hasWorkerEnded = async () =>
  /"StatusCode"|no such container/i.test(await ask('POST', '/containers/' + workerContainer + '/wait').catch(() => ''))
const run = async () => {
  while (workerContainer && !(await hasWorkerEnded())) await pause()
  allow(0)
  setInterval(() => performance.now() > endsAt && process.exit(), 1000).unref()
  for (let empty = 0; require('node:fs').existsSync(require('node:path').dirname(socketPath)); ) {
    empty = (await sweep().catch(() => false)) ? empty + 1 : 0
    if (empty === 2) process.exit()
    await pause()
  }
}
run()`

/**
 * A shell script that waits for a line on stdin. If stdin ends without a line, the worker has died, and the script runs
 * the cleanup program. A failed run is repeated once, because a supervisor may send SIGTERM to all of the worker's
 * processes while the cleanup program is starting.
 */
const WAIT_FOR_WORKER_EXIT_SCRIPT = `trap '' HUP INT TERM
read -r released || "$@" || "$@"`

/** Returns the command that removes the containers of one run of a worker. */
export const cleanupCommandOf = (socket: string, run: string): readonly string[] => [
  process.execPath,
  '-e',
  CONTAINER_CLEANUP_PROGRAM,
  socket,
  `${CONTAINER_OWNER_LABELS.run}=${run}`,
]

/** A helper process that removes a worker's containers after the worker has exited for any reason. */
export interface ContainerCleanupProcess {
  /** Ends the cleanup process. If `hasLeftovers` is true, that process first removes the worker's containers. */
  readonly release: (hasLeftovers: boolean) => void
}

/**
 * Starts the process that stops and removes the worker's containers after the worker exits. The kernel ends a worker's programs
 * together with the worker, but not its containers, which are child processes of the engine.
 */
export function startContainerCleanupProcess(socket: string, run: string): ContainerCleanupProcess {
  const program = cleanupCommandOf(socket, run)
  const cleanup = spawn('/bin/sh', ['-c', WAIT_FOR_WORKER_EXIT_SCRIPT, 'leastwise-keeper', ...program], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: withoutPrototype({ ELECTRON_RUN_AS_NODE: '1' }),
    cwd: '/',
    detached: true,
  })
  // The error is ignored. If the cleanup process cannot start, the worker removes the containers at its next start.
  cleanup.on('error', () => undefined).unref()
  // `stdin` is undefined if the worker had no free file descriptor for the pipe.
  const input = cleanup.stdin as Socket | undefined
  input?.on('error', () => undefined).unref()
  return {
    release: (hasLeftovers) => {
      input?.end(hasLeftovers ? '' : '\n')
    },
  }
}
