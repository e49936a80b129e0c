import { parseDuration } from '@leastwise/contract'
import { type ParsedArguments, readCountOption } from './command.ts'

/**
 * One row of a table of flags. The placeholder in `usage` determines the flag's type. `--name` is a boolean, `--name N`
 * is a positive whole number, and `--name DURATION` is converted to milliseconds. Any other placeholder means a string.
 * `--no-name` sets its option to false. The help prints `usage` and `meaning`.
 */
export type FlagDefinition<Options = unknown> = FlagTableRow<keyof Options & string>

type FlagTableRow<Name extends string = string> = readonly [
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

function parseFlagUsage(usage: string): { readonly name: string; readonly placeholder: string | undefined } {
  const [flag = '', placeholder] = usage.split(' ')
  return { name: flag.slice('--'.length), placeholder }
}

/**
 * Returns the configuration of `parseArgs` for a table of flags. If a flag has several rows, the first row decides the
 * flag's type.
 */
export function toParserOptions(flags: readonly FlagTableRow[]): Record<string, ParserOption> {
  const options: Record<string, ParserOption> = {}
  for (const [usage, , { multiple = false } = {}] of flags) {
    const { name, placeholder } = parseFlagUsage(usage)
    options[name] ??= { type: placeholder === undefined ? 'boolean' : 'string', multiple }
  }
  return options
}

/** Returns the rows that the help prints for a table. */
export const toHelpRows = (flags: readonly FlagTableRow[]): readonly (readonly [usage: string, meaning: string])[] =>
  flags.map(([usage, meaning]) => [usage, meaning])

/**
 * Converts the flags that were given to the options that their table rows name.
 *
 * @throws ClusterError `USAGE` for an invalid number or duration.
 */
export function readOptionsFromFlags<Options>(
  flags: readonly FlagDefinition<Options>[],
  given: ParsedArguments,
): Partial<Options> {
  const entries = flags.flatMap(([usage, , { option } = {}]) => {
    const { name, placeholder } = parseFlagUsage(usage)
    if (option === undefined || given.options[name] === undefined) return []
    if (name.startsWith('no-')) return [[option, false]]
    if (placeholder === 'DURATION') return [[option, parseDuration(String(given.options[name]), `--${name}`)]]
    return [[option, placeholder === 'N' ? readCountOption(given, name) : given.options[name]]]
  })
  return Object.fromEntries(entries) as Partial<Options>
}
