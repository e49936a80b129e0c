import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { decodeExactText } from '@leastwise/base'
import { ClusterError, errorCodeOf } from '@leastwise/contract'

/** A join waits 30 seconds for a JWT. */
// Limit: time of `--jwt-command`. Beyond it: `JOIN_JWT_UNUSABLE`.
const COMMAND_TIMEOUT_MS = 25_000
const MAX_OUTPUT_BYTES = 65_536
/** A process that the command has left behind may keep the pipe open. So the output ends this long after the command. */
const LAST_OUTPUT_MS = 500

const commandError = (problem: string): ClusterError =>
  new ClusterError('JOIN_JWT_UNUSABLE', `--jwt-command ${problem}; give a command that prints a JWT`)

/** Runs a command line with `sh`, and returns its output. Its errors go to the standard error of this process. */
export async function runJwtCommand(line: string, audience: string): Promise<string> {
  const env = { ...process.env, LEASTWISE_AUDIENCE: audience }
  // The command gets a process group of its own, so that its children can be ended too.
  const child = spawn('/bin/sh', ['-c', line], { env, stdio: ['ignore', 'pipe', 'inherit'], detached: true })
  const killGroup = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    } catch {
      // The group has ended.
    }
  }
  const found: { output: Buffer; problem?: string } = { output: Buffer.alloc(0) }
  const giveUp = (problem: string): void => {
    found.problem ??= problem
    killGroup()
    child.stdout.destroy()
  }
  child.stdout.on('data', (chunk: Buffer) => {
    found.output = Buffer.concat([found.output, chunk])
    if (found.output.length > MAX_OUTPUT_BYTES) giveUp('has printed too much')
  })
  const timer = setTimeout(giveUp, COMMAND_TIMEOUT_MS, `has not ended in ${COMMAND_TIMEOUT_MS / 1000} seconds`)
  child.once('exit', () => {
    clearTimeout(timer)
    // Timers run before pending input is read, and immediates after it.
    setTimeout(() => setImmediate(() => child.stdout.destroy()), LAST_OUTPUT_MS).unref()
  })
  process.once('exit', killGroup)
  try {
    await once(child, 'close')
  } catch (error) {
    found.problem = `cannot be started (${errorCodeOf(error)})`
  } finally {
    clearTimeout(timer)
    process.off('exit', killGroup)
  }
  if (found.problem !== undefined) throw commandError(found.problem)
  if (child.exitCode !== 0) throw commandError(`has ended with ${child.signalCode ?? `the code ${child.exitCode}`}`)
  const text = decodeExactText(found.output, () => commandError('has printed something that is not UTF-8'))
  if (text.trim() === '') throw commandError('has printed nothing')
  return text
}
