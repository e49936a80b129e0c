import { awaitUnlessAborted, onAbort, whenAborted } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ClusterError, errorCodeOf, stopGracefully } from '@leastwise/contract'
import { type RunningProgram, startProgram } from '../programs/process/start-program.ts'
import { type RunAgentSettings, startRunAgent } from './run-agent.ts'
import { openRunDirectory } from './run-directory.ts'
import { openRunFiles } from './run-files.ts'
import { planRun, type RunRequest } from './run-plan.ts'
import { onForwardedSignals, prepareExitBy, type SignalStandIns, STOP_SIGNALS } from './run-signals.ts'
import { markProgram } from './same-programs.ts'

export type { SignalStandIns }

const REMEDIES: Readonly<Record<string, string>> = {
  E2BIG: 'give a large secret as a file, not in a variable',
  ENOENT: 'check its path; a script also needs its interpreter, and a first line without CRLF',
}

const TWIN_WARNING =
  'the same program with the same arguments still runs on this --data; if the two must not overlap, give each --wait-for-directory 1s'

/** Receives what does not stop the program. */
interface RunReporter {
  readonly warn: (message: string) => void
  /** Gets an error that follows the program's own end, such as a failure to leave the cluster. */
  readonly onLateError: (error: unknown) => void
}

function refuseProgram(cause: unknown): never {
  const code = errorCodeOf(cause)
  const remedy = REMEDIES[code ?? ''] ?? 'check its path and its mode'
  throw new ClusterError('PROGRAM_NOT_STARTED', `the program cannot be started (${code}); ${remedy}`, { cause })
}

/**
 * Runs one program with the secrets and the identity that are granted to this node. Without a program, it keeps the
 * files until a signal arrives. It takes over the signals of this process, so only the command may call it.
 *
 * @returns the exit code of the program.
 * @throws the reason why the program was not started, or was stopped.
 */
export async function runProgram(
  request: RunRequest & { readonly standIns: SignalStandIns },
  settings: RunAgentSettings,
  { warn, onLateError }: RunReporter,
): Promise<number> {
  const plan = await planRun(request)
  const { command, graceMs } = plan
  const stop = new AbortController()
  const { signal } = stop
  let program: RunningProgram | null = null
  let hasEnded = false
  const fail = (error: unknown): void => (hasEnded ? onLateError(error) : stop.abort(error))
  onForwardedSignals(request.standIns, (name, isPassedOn) => {
    if (program !== null) program[isPassedOn ? 'signal' : 'forward'](name)
    else if (STOP_SIGNALS.includes(name)) {
      hasEnded = true
      stop.abort(name)
    }
  })
  try {
    // The directory is checked first, so that a wrong flag does not use up a join token.
    await using directory = await openRunDirectory(plan)
    await using agent = startRunAgent(settings, fail)
    const node = await awaitUnlessAborted(agent.connected, signal)
    const { announce } = settings
    await using files = await openRunFiles(plan, { ...node, directory, announce, onRevoked: fail, signal })
    if (command.length === 0) await whenAborted(signal)
    using mark = signal.aborted ? null : await markProgram(settings.directory, command)
    if (mark?.hasTwin === true) warn(TWIN_WARNING)
    signal.throwIfAborted()
    const running = await startProgram(command, { env: { ...process.env, ...files.env }, graceMs }).catch(refuseProgram)
    program = running
    files.started(running)
    using _stopping = onAbort(signal, () => stopGracefully(running, graceMs, systemClock))
    const exit = await running.exited
    signal.throwIfAborted()
    hasEnded = true
    return exit.signal === null ? (exit.code ?? 0) : prepareExitBy(exit.signal)
  } catch (error) {
    const stoppedBy = STOP_SIGNALS.find((name) => name === error)
    if (stoppedBy === undefined) throw error
    return command.length === 0 ? 0 : prepareExitBy(stoppedBy)
  } finally {
    stop.abort()
  }
}
