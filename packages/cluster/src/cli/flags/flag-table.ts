import { parseDuration } from '../../system/duration.ts'
import { countOf, type Given } from './command.ts'

/**
 * One row of a table of flags. In `usage`, `--name` is a switch, `--name N` takes a whole number from 1 up,
 * `--name DURATION` gives milliseconds, and any other placeholder takes a string.
 * The help prints `usage` and `meaning`.
 */
export type Flag<Options = unknown> = Row<keyof Options & string>

type Row<Name extends string = string> = readonly [
  usage: string,
  meaning: string,
  use?: {
    /**
     * The option of `openManager` or `openNode` that gets the flag's value. If absent, the command itself reads the
     * flag.
     */
    readonly option?: Name
    /** The flag may be repeated, and gives a list of strings. */
    readonly multiple?: true
  },
]

/** How `parseArgs` reads a flag. */
export interface ParserOption {
  readonly type: 'boolean' | 'string'
  readonly multiple: boolean
}

function parseUsage(usage: string): { readonly name: string; readonly placeholder: string | undefined } {
  const [flag = '', placeholder] = usage.split(' ')
  return { name: flag.slice('--'.length), placeholder }
}

/** Returns the configuration of `parseArgs` for a table. The first row of a flag decides its type. */
export function parserOptionsOf(flags: readonly Row[]): Record<string, ParserOption> {
  const options: Record<string, ParserOption> = {}
  for (const [usage, , { multiple = false } = {}] of flags) {
    const { name, placeholder } = parseUsage(usage)
    options[name] ??= { type: placeholder === undefined ? 'boolean' : 'string', multiple }
  }
  return options
}

/** Returns the rows that the help prints for a table. */
export const helpOf = (flags: readonly Row[]): readonly (readonly [usage: string, meaning: string])[] =>
  flags.map(([usage, meaning]) => [usage, meaning])

/**
 * Converts the flags that were given to the options that their table rows name.
 *
 * @throws ClusterError `USAGE` for an invalid number or duration.
 */
export function optionsFrom<Options>(flags: readonly Flag<Options>[], given: Given): Partial<Options> {
  const entries = flags.flatMap(([usage, , { option } = {}]) => {
    const { name, placeholder } = parseUsage(usage)
    if (option === undefined || given.options[name] === undefined) return []
    if (placeholder === 'DURATION') return [[option, parseDuration(String(given.options[name]), `--${name}`)]]
    return [[option, placeholder === 'N' ? countOf(given, name) : given.options[name]]]
  })
  return Object.fromEntries(entries) as Partial<Options>
}
