import { isError } from '@leastwise/base'
import { checkArgument } from '@leastwise/contract'
import type { ProgramOrHandlerExit } from '../task-end.ts'
import type { TaskHandler } from './task-handler.ts'

/** The result that a task's function has returned. */
export interface HandlerResult extends Omit<ProgramOrHandlerExit, 'isInterrupted'> {
  /** Whether the function returned an exit code. A message alone does not say that the work is done. */
  readonly hasExitCode: boolean
}

type UnknownFields = Readonly<Record<string, unknown>>

/** The functions that have already returned an invalid result. Each function causes only one warning. */
const handlersWarnedOfInvalidResult = new WeakSet<TaskHandler>()

function warnOnceOfDroppedResult(handler: TaskHandler): void {
  if (handlersWarnedOfInvalidResult.has(handler)) return
  handlersWarnedOfInvalidResult.add(handler)
  process.emitWarning(
    'A function of node.run should return { exitCode, message } or nothing. Other values are dropped.',
    { code: 'LEASTWISE_IGNORED' },
  )
}

const isSignal = (value: unknown): value is NodeJS.Signals =>
  typeof value === 'string' && /^SIG[A-Z0-9]{2,10}$/.test(value)

/**
 * Reads a program's exit code. `task.spawn` and `runWithSecrets` name the field `code`, and Node's `spawnSync` names it
 * `status`.
 */
const readProgramExitCode = ({ code, status }: UnknownFields): unknown => (code === undefined ? status : code)

/** Whether an object has both an exit code field and a signal field, as the result of a program has. */
const hasExitCodeAndSignalFields = (fields: UnknownFields): boolean =>
  readProgramExitCode(fields) !== undefined && (fields['signal'] === null || isSignal(fields['signal']))

/** The depth to which nested lists in a function's result are searched for program results. */
const MAX_LIST_DEPTH = 3

/**
 * Returns the result of the first failed program in a list from `Promise.all` or `Promise.allSettled`. If all programs
 * succeeded, returns the result of the first program.
 */
function findFirstFailureElseFirstExit(list: readonly unknown[]): UnknownFields | undefined {
  const items = list
    .flat(MAX_LIST_DEPTH)
    .map((item) => Object(item) as UnknownFields)
    .map((item) => (item['status'] === 'fulfilled' ? (Object(item['value']) as UnknownFields) : item))
  const ends = items.filter((item) => {
    const code = readProgramExitCode(item)
    return hasExitCodeAndSignalFields(item) && (Number.isInteger(code) || (code === null && isSignal(item['signal'])))
  })
  return ends.find((end) => readProgramExitCode(end) !== 0) ?? (ends.length === items.length ? ends[0] : undefined)
}

/**
 * Parses the return value of a task's function, which can be any value. An object that describes a program's exit is
 * accepted as a result, even inside a list.
 *
 * @param programCodes - The exit codes of the programs that the function has spawned. Any other `code` may be an
 * unrelated field of the application.
 * @throws TypeError if the exit code or the message has the wrong type. If the function has returned an error, that
 * error is thrown.
 */
export function parseHandlerResult(
  handler: TaskHandler,
  given: unknown,
  programCodes: ReadonlySet<unknown>,
): HandlerResult {
  if (isError(given)) throw given
  const deciding = Array.isArray(given) ? findFirstFailureElseFirstExit(given) : undefined
  if (deciding !== undefined) return parseHandlerResult(handler, deciding, programCodes)
  const isRecord = typeof given === 'object' && !Array.isArray(given) && !ArrayBuffer.isView(given)
  const fields = (isRecord ? (given ?? {}) : {}) as UnknownFields
  const { exitCode, message, code, signal } = fields
  const isProgramEnd = programCodes.has(code) || hasExitCodeAndSignalFields(fields)
  const isKnown = isRecord
    ? isProgramEnd || Object.keys(fields).every((name) => name === 'exitCode' || name === 'message')
    : typeof given !== 'string' && typeof given !== 'object'
  if (!isKnown) warnOnceOfDroppedResult(handler)
  const stated = exitCode === undefined && isProgramEnd ? readProgramExitCode(fields) : exitCode
  if (stated !== undefined && stated !== null && !Number.isInteger(stated))
    checkArgument('node.run', 'exitCode', stated, 'a whole number')
  if (message !== undefined) checkArgument('node.run', 'message', message, 'a string')
  return {
    code: stated === undefined || stated === 0 ? 0 : (stated as number | null),
    signal: stated === null && isSignal(signal) ? signal : null,
    message: (message as string | undefined) ?? '',
    hasExitCode: stated !== undefined,
  }
}

/** Whether the thrown value is an `AbortError`. */
export function isAbortError(thrown: unknown): boolean {
  try {
    return (Object(thrown) as UnknownFields)['name'] === 'AbortError'
  } catch {
    return false
  }
}

/**
 * Describes the value that a task's function has thrown, which can be any value. Secrets in the text are not masked
 * yet.
 */
export function describeThrown(thrown: unknown): string {
  try {
    const { code, message } = (typeof thrown === 'string' ? { message: thrown } : Object(thrown)) as UnknownFields
    // The text names only the type of the thrown value. The value may be a secret in a form that masking does not
    // recognize.
    const kind = thrown === null || thrown === undefined ? String(thrown) : `a value of type ${typeof thrown}`
    const text = typeof message === 'string' ? message : `it threw ${kind} instead of an Error`
    return `${typeof code === 'string' ? code : 'the handler failed'}: ${text}`
  } catch {
    return 'the handler failed: its error cannot be read'
  }
}
