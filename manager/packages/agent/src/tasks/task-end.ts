import { formatTimeLimit, TIME_LIMIT_ERROR_TEXT, WORKER_STOPPED_ERROR_TEXT } from '@leastwise/contract'
import type { TaskExit } from '@leastwise/worker/processes/start-task.ts'
import type { TaskEnd } from './task-history.ts'

/** How the program or the function of a task ended. */
export interface ProgramOrHandlerExit extends TaskExit {
  /** The result message or the error message of a task's function. Secrets in the text are not masked yet. */
  readonly message: string
  /** Whether `message` describes an error that the function has thrown. */
  readonly isThrown?: boolean
  /** Whether a stop request interrupted the task's work. */
  readonly isInterrupted: boolean
  /**
   * True if a task's function ended because of its abort signal. No process has received the signal in the field
   * `signal` then.
   */
  readonly isAbortOnly?: boolean
  /** Whether a function had not returned when its grace period ended. A function cannot be killed. */
  readonly isAbandoned?: boolean
}

/** Why a task was asked to stop: the manager no longer wants the task, or the worker is stopping. */
export type StopReason = 'unwanted' | 'worker'

/** Whether the exit code fits the protocol, which carries it as a signed 32-bit integer. */
export const isInt32ExitCode = (code: number | null): code is number => code !== null && code === (code | 0)

function describeExit({ code, signal, isAbortOnly = false, isAbandoned = false }: ProgramOrHandlerExit): string {
  if (signal === null) return `exit code ${code ?? '?'}`
  return isAbandoned ? 'abandoned' : isAbortOnly ? 'aborted' : `ended by ${signal}`
}

/**
 * Returns the outcome of a task that was still running at its time limit. The task has failed, regardless of its own
 * result.
 *
 * @param exit - Secrets in `exit.message` must be masked already.
 */
export function toTimedOutTaskEnd(exit: ProgramOrHandlerExit, timeoutMs: number): TaskEnd {
  const { code, message } = exit
  const why = `${describeExit(exit)} ${TIME_LIMIT_ERROR_TEXT} of ${formatTimeLimit(timeoutMs)}`
  const exitCode = code !== 0 && isInt32ExitCode(code) ? code : null
  return { state: 'failed', exitCode, error: message === '' ? why : `${why}: ${message}` }
}

/**
 * Returns the outcome of a task in the form that is stored and reported.
 *
 * @param exit - Secrets in `exit.message` must be masked already.
 */
export function toTaskEnd(exit: ProgramOrHandlerExit, stop: StopReason | null): TaskEnd {
  const { code, signal, message, isInterrupted } = exit
  if (code === 0 && !isInterrupted)
    return { state: 'complete', exitCode: 0, error: '', ...(message === '' ? {} : { message }) }
  // Exit code 0 is omitted here, because callers would read it as success. A server exits with 0 on SIGTERM although
  // its work is not done.
  const exitCode = code !== 0 && isInt32ExitCode(code) ? code : null
  const how = describeExit(exit)
  const why = stop === 'worker' ? `${how} ${WORKER_STOPPED_ERROR_TEXT}` : how
  const isMessageEnough = stop !== 'worker' && signal === null && exitCode === code
  const error = message === '' ? why : isMessageEnough ? message : `${why}: ${message}`
  return { state: stop === 'unwanted' ? 'shutdown' : 'failed', exitCode, error }
}
