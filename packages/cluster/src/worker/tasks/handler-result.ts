import { isNativeError } from 'node:util/types'
import { checkArgument } from '../../system/options.ts'
import type { HandledExit } from './task-end.ts'
import type { TaskHandler } from './task-handler.ts'

/** What a function has returned. */
export interface HandlerResult extends Omit<HandledExit, 'isInterrupted'> {
  /** False if the function has named neither an exit code nor a message. */
  readonly isStated: boolean
}

type Fields = Readonly<Record<string, unknown>>

/** Functions that have returned something other than a result. Each gets one warning. */
const warned = new WeakSet<TaskHandler>()

function warnOnce(handler: TaskHandler): void {
  if (warned.has(handler)) return
  warned.add(handler)
  process.emitWarning('A function of node.run gives { exitCode, message } or nothing. What else it gave is not kept.')
}

const isError = (value: unknown): value is Error => value instanceof Error || isNativeError(value)

/**
 * Reads what a function has returned, which can be anything. The end of a program counts as a result.
 *
 * @param programCodes - The exit codes of the programs that the function has spawned. Another `code` may be the host's own field.
 * @throws TypeError for an exit code or a message of the wrong type, and an error that was returned.
 */
export function resultOf(handler: TaskHandler, given: unknown, programCodes: ReadonlySet<unknown>): HandlerResult {
  if (isError(given)) throw given
  const isRecord = typeof given === 'object' && !Array.isArray(given) && !ArrayBuffer.isView(given)
  const fields = (isRecord ? (given ?? {}) : {}) as Fields
  const { exitCode, message, code, status, signal } = fields
  // `task.spawn` and `runWithSecrets` name it `code`, and Node's `spawnSync` names it `status`.
  const ofProgram = code === undefined ? status : code
  const isSignal = typeof signal === 'string' && /^SIG[A-Z0-9]{2,10}$/.test(signal)
  const isProgramEnd = programCodes.has(code) || (ofProgram !== undefined && (signal === null || isSignal))
  const isKnown = isRecord
    ? isProgramEnd || Object.keys(fields).every((name) => name === 'exitCode' || name === 'message')
    : typeof given !== 'string' && typeof given !== 'object'
  if (!isKnown) warnOnce(handler)
  const stated = exitCode === undefined && isProgramEnd ? ofProgram : exitCode
  if (stated !== undefined && stated !== null && !Number.isInteger(stated))
    checkArgument('node.run', 'exitCode', stated, 'a whole number')
  if (message !== undefined) checkArgument('node.run', 'message', message, 'a text')
  return {
    code: stated === undefined || stated === 0 ? 0 : (stated as number | null),
    signal: stated === null && isSignal ? (signal as NodeJS.Signals) : null,
    message: (message as string | undefined) ?? '',
    isStated: stated !== undefined || message !== undefined,
  }
}

/** Whether a function has only passed on the abort of a signal. */
export function isAbort(thrown: unknown): boolean {
  try {
    return (Object(thrown) as Fields)['name'] === 'AbortError'
  } catch {
    return false
  }
}

/** Describes what a function has thrown, which can be anything. The text is not masked yet. */
export function describeThrown(thrown: unknown): string {
  try {
    const { code, message } = (typeof thrown === 'string' ? { message: thrown } : Object(thrown)) as Fields
    const text = typeof message === 'string' ? message : 'the handler threw no error'
    return `${typeof code === 'string' ? code : 'the handler failed'}: ${text}`
  } catch {
    return 'the handler failed: its error cannot be read'
  }
}
