import { readFileSync } from 'node:fs'
import { constants } from 'node:os'

/**
 * Matches init programs that forward a signal to their child process, although they install no handler for that signal.
 */
const SIGNAL_FORWARDING_INIT_PATTERN = /^Name:\s+(?:catatonit|docker-init|dumb-init|tini(?:-static)?)$/m

function readProcessFile(pid: number | string, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}

function handlesSignal(pid: number | string, signal: NodeJS.Signals): boolean {
  const status = readProcessFile(pid, 'status')
  if (SIGNAL_FORWARDING_INIT_PATTERN.test(status))
    return handlesSignal(readProcessFile(pid, `task/${pid}/children`).split(' ', 1)[0] ?? '', signal)
  const caught = BigInt(`0x${/^SigCgt:\s+([\da-f]+)$/m.exec(status)?.[1] ?? '0'}`)
  return ((caught >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n
}

/** The first process of a container: the container's id and the process id. */
export interface ContainerProcess {
  readonly id: string
  readonly pid: number
}

/**
 * Whether this worker can see the container's first process. False if the process has ended, or if the worker runs in
 * another PID namespace.
 */
export const isProcessVisible = ({ id, pid }: ContainerProcess): boolean => readProcessFile(pid, 'cgroup').includes(id)

/**
 * Returns a function that signals one change of secrets to the first process of a container. Call that function
 * repeatedly until it returns null. Any other result is the reason why the signal is delayed.
 *
 * @param send - Sends the signal through the engine, and resolves to whether the engine has accepted it.
 */
export function createContainerReloadSignaler(
  first: ContainerProcess,
  signal: NodeJS.Signals,
  send: () => Promise<boolean>,
): () => string | null {
  let state: 'due' | 'sending' | 'sent' = 'due'
  return () => {
    if (state === 'sent') return null
    if (state === 'due') {
      // The kernel discards a signal for which a container's first process has no handler. So sending the signal is
      // harmless, and a worker that cannot inspect the process sends it without this check.
      if (isProcessVisible(first) && !handlesSignal(first.pid, signal))
        return `the first process of the container does not handle the signal ${signal}`
      state = 'sending'
      void send().then((isSent) => {
        state = isSent ? 'sent' : 'due'
      })
    }
    return `the container engine has not passed the signal ${signal} on`
  }
}
