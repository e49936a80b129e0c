import { readFileSync } from 'node:fs'
import { constants } from 'node:os'

/** These pass a signal on to their child without a handler of their own. */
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

/** The first process of a container, by the ids of both. */
export interface ContainerProcess {
  readonly id: string
  readonly pid: number
}

/** False if the process has ended, and for a worker in another process namespace. */
export const isProcessVisible = ({ id, pid }: ContainerProcess): boolean => readProcessFile(pid, 'cgroup').includes(id)

/**
 * Brings one change of secrets to the first process of a container. Call the result until it returns null. Until then
 * it returns the reason for the delay.
 *
 * @param send - Sends the signal through the engine, and resolves to whether the engine has accepted it.
 */
export function createContainerReloader(
  first: ContainerProcess,
  signal: NodeJS.Signals,
  send: () => Promise<boolean>,
): () => string | null {
  let state: 'due' | 'sending' | 'sent' = 'due'
  return () => {
    if (state === 'sent') return null
    if (state === 'due') {
      // The kernel drops a signal that the first process of a container does not handle. So a worker that cannot see
      // the process sends the signal anyway.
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
