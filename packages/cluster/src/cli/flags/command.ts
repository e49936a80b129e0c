import type { ParseArgsConfig } from 'node:util'
import type { CommandName } from '../../contract/command-name.ts'
import { ClusterError } from '../../errors.ts'
import type { ListCall, OperatorCall, PartsCall } from '../../operator/client.ts'
import type { RemoteManager } from '../../operator/remote-manager.ts'
import { parseDuration } from '../../system/duration.ts'

/** How answers are written for people. */
export interface Style {
  readonly command: CommandName
  readonly instant: (at: number | null) => string
  /** A table, or in its place the words for one without rows. */
  readonly list: (headings: readonly string[], rows: readonly (readonly string[])[], none: string) => string
  /** Makes a text stand out where the reader's terminal can. */
  readonly emphasis: (kind: 'heading' | 'warning', text: string) => string
}

/** What a command line said, after parsing. */
export interface Given {
  readonly options: Readonly<Record<string, string | readonly string[] | boolean | undefined>>
  readonly positionals: readonly string[]
  /** Everything after `--`. */
  readonly rest: readonly string[]
  /** Set if the command only warns of a key file that every user can read. Without it, such a file is refused. */
  readonly warnOfOpenFile?: (message: string) => void
}

/** A command whose answer this process puts together, part by part, perhaps out of what the manager says. */
export interface LocalCall {
  /** @param target - Says which manager is meant; refuses when the command line does not. */
  readonly parts: (target: () => Promise<string | RemoteManager>) => AsyncIterable<unknown>
}

/** One operator command: how to read it, what to ask the manager, how to show the answer. */
export interface OperatorCommand {
  readonly name: string
  readonly usage: string
  readonly summary: string
  readonly options?: NonNullable<ParseArgsConfig['options']>
  /** How many words may follow the name, exactly. */
  readonly positionals: number
  readonly takesRest?: boolean
  /** It may do without a manager: then none has to be named. */
  readonly isLocal?: true
  readonly ask: (
    given: Given,
    readInput: (maxBytes: number) => Promise<Uint8Array>,
    command: CommandName,
  ) => ListCall | LocalCall | OperatorCall | PartsCall | Promise<OperatorCall>
  /** The answer, or each part of it, laid out for people, whose texts come on one line each; or `json`, indented and exact. */
  readonly show: ((answer: never, style: Style) => string) | 'json'
  /** What `leastwise` prints for people where its predecessor prints JSON. */
  readonly inWords?: (answer: never, style: Style) => string
  /** The members of the answer that are PEM, or like it keep their lines. */
  readonly pem?: readonly string[]
  /** For what tasks print: the stream that it goes to, exactly as `show` gives it. */
  readonly to?: (answer: never) => 'stderr' | 'stdout'
  /** What people have to know beside the answer, for standard error; null if there is nothing. */
  readonly notice?: (answer: never, command: CommandName) => string | null
  /** How the command ends after this answer, or this part of it; with 0 unless given. */
  readonly exitCode?: (answer: never) => number
  /** What has to be known although the call failed with `code`, perhaps after the answer had begun, since it may have been done; null if there is nothing. */
  readonly showUnsure?: (call: OperatorCall, code: string | null, hasBegun: boolean) => string | null
}

type Derived = 'ask' | 'positionals' | 'usage'

/** A command whose answer has this type. */
export interface CommandOf<Answer>
  extends Omit<OperatorCommand, Derived | 'exitCode' | 'inWords' | 'notice' | 'pem' | 'show' | 'to'>,
    Partial<Pick<OperatorCommand, Derived>> {
  /** What the operation calls the one word that follows the name of the command. */
  readonly argument?: string
  readonly show: ((answer: Answer, style: Style) => string) | 'json'
  readonly inWords?: (answer: Answer, style: Style) => string
  readonly pem?: readonly (Answer extends unknown ? keyof Answer & string : never)[]
  readonly to?: (answer: Answer) => 'stderr' | 'stdout'
  readonly notice?: (answer: Answer, command: CommandName) => string | null
  readonly exitCode?: (answer: Answer) => number
}

/** An {@link OperatorCommand} that was written against the type of its answer. Unless it says otherwise, `node rm` asks for the operation `node/rm`. */
export const command = <Answer>({ argument, ...spec }: CommandOf<Answer>): OperatorCommand => ({
  usage: argument === undefined ? spec.name : `${spec.name} ${argument.toUpperCase()}`,
  positionals: argument === undefined ? 0 : 1,
  ask: ({ positionals: [word] }) => ({
    path: spec.name.replace(' ', '/'),
    ...(argument === undefined ? {} : { body: { [argument]: word } }),
  }),
  ...spec,
})

export const textOf = (given: Given, option: string): string | undefined => {
  const value = given.options[option]
  return typeof value === 'string' ? value : undefined
}

/** Null when it was not given. */
export const durationOf = (given: Given, option: string): number | null => {
  const text = textOf(given, option)
  return text === undefined ? null : parseDuration(text, `--${option}`)
}

/** Null when it was not given. */
export function countOf(given: Given, option: string): number | null {
  const text = textOf(given, option)
  if (text === undefined) return null
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new ClusterError('USAGE', `--${option} takes a whole number from 1 up`)
  return Number(text)
}

/** Says why a command line does not fit, in front of its usage. @param words - How many follow the name of the command. */
export const misfit = (given: Given, needed: readonly string[], words = 0): string => {
  const option = needed.find((name) => textOf(given, name) === undefined)
  if (option !== undefined) return `--${option} is missing; `
  return given.positionals.length < words ? 'an argument is missing; ' : 'there are too many arguments; '
}

export const listOf = (given: Given, option: string): readonly string[] => {
  const value = given.options[option]
  return value === undefined || typeof value === 'boolean' ? [] : typeof value === 'string' ? [value] : value
}

/** Of the commands that list something. */
export const filterOption = { filter: { type: 'string', multiple: true } } as const

export const listCall = (list: string, given: Given): ListCall => ({ list, filters: listOf(given, 'filter') })
