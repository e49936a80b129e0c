import type { ParseArgsConfig } from 'node:util'
import { ClusterError, type OperatorCall } from '@leastwise/contract'
import type { ListCall, RemoteManager, StreamingCall } from '@leastwise/operator'

/** The functions that format answers for human readers. */
export interface OutputStyle {
  readonly instant: (at: number | null) => string
  /** Formats a table, or returns the message `none` if there are no rows. */
  readonly list: (headings: readonly string[], rows: readonly (readonly string[])[], none: string) => string
  /** Highlights a string if the terminal supports it. */
  readonly emphasis: (kind: 'heading' | 'warning', text: string) => string
}

/** A parsed command line. */
export interface ParsedArguments {
  readonly options: Readonly<Record<string, string | readonly string[] | boolean | undefined>>
  readonly positionals: readonly string[]
  /** Everything after `--`. */
  readonly rest: readonly string[]
}

/**
 * A command that computes its output in this process, and yields the output as a stream. The command may also send
 * requests to the manager.
 */
export interface ClientSideCall {
  /** If set, a pipe that closes early is no error. */
  readonly onlyReads?: true
  /**
   * @param target - Returns the manager that the command line names. Rejects if the command line names no manager.
   * @param note - Writes a line for the user to standard error.
   */
  readonly parts: (
    target: () => Promise<string | RemoteManager>,
    note: (text: string) => void,
  ) => AsyncIterable<unknown>
}

/** A call that is repeated while a command waits. Each new line of `show` goes to standard error; null is skipped. */
export interface CommandProgress {
  readonly call: OperatorCall
  readonly show: (answer: never) => string | null
}

export type AnyCommandCall = ListCall | ClientSideCall | OperatorCall | StreamingCall

/**
 * The definition of one operator command: how to parse its arguments, which request to send to the manager, and how to
 * print the answer.
 */
export interface OperatorCommand {
  readonly name: string
  readonly usage: string
  readonly summary: string
  /** The URL path of the operation whose fields define the command's flags. */
  readonly path: string
  readonly options: NonNullable<ParseArgsConfig['options']>
  /** Each flag with its explanation. */
  readonly help: readonly (readonly [flag: string, explanation: string])[]
  /** The exact number of arguments after the command's name. */
  readonly positionals: number
  /** True if the command also runs without its one argument. */
  readonly hasOptionalArgument?: true
  readonly takesRest?: boolean
  /** True if the command can run without a manager. */
  readonly isLocal?: true
  /** True if standard input becomes the value of a secret. */
  readonly readsValue?: true
  readonly ask: (
    given: ParsedArguments,
    readInput: (maxBytes: number) => Promise<Uint8Array>,
    /** The manager that the command line names. It is empty for a command with `isLocal`. */
    manager: string | RemoteManager,
  ) => Promise<AnyCommandCall>
  /**
   * Formats the answer, or each message of a streamed answer, as human-readable text. The function receives the answer
   * with each string escaped to fit on one line.
   */
  readonly show: (answer: never, style: OutputStyle) => string
  /** The fields of the answer that keep their line breaks, such as PEM. */
  readonly pem?: readonly string[]
  /**
   * Selects the stream to which the result of `show` is written. If this field is set, no line break is added. Commands
   * use this field to print the output of tasks.
   */
  readonly to?: (answer: never) => 'stderr' | 'stdout'
  /** A note for the user that goes to standard error; null if there is none. */
  readonly notice?: (answer: never, given: ParsedArguments) => string | null
  /**
   * What to do with the value that `show` prints. It follows on standard error, so that a script captures only the value.
   */
  readonly advice?: (answer: never, style: OutputStyle) => string | null
  /** For a command that waits: the call that shows its progress, and the line for that call's answer. */
  readonly progress?: (given: ParsedArguments) => CommandProgress
  /** The exit code after this answer, or after this message of a streamed answer. The default is 0. */
  readonly exitCode?: (answer: never) => number
  /**
   * Returns a message for a call that failed with `code` but may still have taken effect; null if there is no message.
   * `hasBegun` is true if a part of the answer had arrived.
   */
  readonly showUnsure?: (call: OperatorCall, code: string | null, hasBegun: boolean) => string | null
}

export const readStringOption = (given: ParsedArguments, option: string): string | undefined => {
  const value = given.options[option]
  return typeof value === 'string' ? value : undefined
}

/** Parses an option as a positive whole number; null if it was not given. */
export function readCountOption(given: ParsedArguments, option: string): number | null {
  const text = readStringOption(given, option)
  if (text === undefined) return null
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new ClusterError('USAGE', `--${option} takes a whole number from 1 up`)
  return Number(text)
}

/**
 * Describes the mistake in a command line. The result is printed before the usage text.
 *
 * @param words - How many arguments follow the command's name.
 */
export const describeUsageProblem = (given: ParsedArguments, needed: readonly string[], words = 0): string => {
  const option = needed.find((name) => readStringOption(given, name) === undefined)
  if (option !== undefined) return `--${option} is missing; `
  return given.positionals.length < words ? 'an argument is missing; ' : 'there are too many arguments; '
}

export const readListOption = (given: ParsedArguments, option: string): readonly string[] => {
  const value = given.options[option]
  return value === undefined || typeof value === 'boolean' ? [] : typeof value === 'string' ? [value] : value
}
