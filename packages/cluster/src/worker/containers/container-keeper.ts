import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'

/**
 * Removes the containers that have a label. It ends when two lists in a row were empty, since the engine may still have
 * been creating a container at the first. It gives up after a minute, or if the directory of the socket is gone.
 */
const CONTAINER_CLEANUP_PROGRAM = `
const [socketPath, label] = process.argv.slice(1)
for (const name of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(name, () => {})
setTimeout(() => process.exit(), 60000).unref()
const ask = (method, path) => new Promise((resolve, reject) => {
  require('node:http').request({ socketPath, method, path, agent: false }, resolve).on('error', reject).end()
}).then(require('node:stream/consumers').text)
const sweep = async () => {
  const filters = encodeURIComponent(JSON.stringify({ label: [label] }))
  const found = JSON.parse(await ask('GET', '/containers/json?all=1&filters=' + filters))
  await Promise.all(found.map(({ Id }) => ask('DELETE', '/containers/' + Id + '?force=1&v=1')))
  return found.length === 0
}
const run = async () => {
  for (let empty = 0; require('node:fs').existsSync(require('node:path').dirname(socketPath)); ) {
    empty = (await sweep().catch(() => false)) ? empty + 1 : 0
    if (empty === 2) return
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}
run()`

/**
 * Waits for a line. If the input ends without one, the worker is gone. The program gets a second try, because a
 * supervisor may send SIGTERM to all of the worker's processes just while the program starts.
 */
const WAIT_FOR_WORKER_EXIT_SCRIPT = `trap '' HUP INT TERM
read -r released || "$@" || "$@"`

/** A process that removes the containers of a worker when that worker is gone, however it ended. */
export interface ContainerCleanupProcess {
  /** Ends the process. It first removes the containers if `hasLeftovers` is true. */
  readonly release: (hasLeftovers: boolean) => void
}

/** Containers are children of the engine, so the kernel does not end them with the worker as it does programs. */
export function startContainerCleanupProcess(socket: string, label: string): ContainerCleanupProcess {
  const program = [process.execPath, '-e', CONTAINER_CLEANUP_PROGRAM, socket, label]
  const keeper = spawn('/bin/sh', ['-c', WAIT_FOR_WORKER_EXIT_SCRIPT, 'leastwise-keeper', ...program], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { ELECTRON_RUN_AS_NODE: '1' },
    cwd: '/',
    detached: true,
  })
  // Without a keeper, the next start of the worker removes the containers.
  keeper.on('error', () => undefined).unref()
  // The stream is missing if the process has no free file descriptor.
  const input = keeper.stdin as Socket | undefined
  input?.on('error', () => undefined).unref()
  return {
    release: (hasLeftovers) => {
      input?.end(hasLeftovers ? '' : '\n')
    },
  }
}
