import { type Field, fieldsOf, type ListInput, type Operation, type Received } from '../../contract/operation.ts'
import { encodeRequest } from '../../contract/wire-form.ts'
import type { AnyCall, Given, OperatorCommand, Style } from '../flags/command.ts'
import { flagName, isRepeated, readFields } from '../flags/field-flags.ts'
import type { Profile } from '../profile.ts'

/** The input that a command can read in addition to the fields of its operation. */
export interface CommandLine {
  readonly given: Given
  readonly readInput: (maxBytes: number) => Promise<Uint8Array>
}

/** The name and the output format of a command. Its arguments, flags and usage come from the operation. */
export interface CommandOf<Input, Answer>
  extends Pick<OperatorCommand, 'isLocal' | 'name' | 'showUnsure' | 'summary' | 'takesRest'>,
    Partial<Pick<OperatorCommand, 'positionals' | 'usage'>> {
  /** The flags that are not fields of the operation, each with its help text. */
  readonly flags?: OperatorCommand['help']
  /**
   * Makes the request, for a command that reads files or standard input, or that takes several steps.
   *
   * @param input - The fields that were parsed from the arguments and flags.
   */
  readonly ask?: (input: Received<Input>, line: CommandLine) => AnyCall | Promise<AnyCall>
  readonly show: ((answer: Answer, style: Style) => string) | 'json'
  readonly inWords?: (answer: Answer, style: Style) => string
  readonly pem?: readonly (Answer extends unknown ? keyof Answer & string : never)[]
  readonly to?: (answer: Answer) => 'stderr' | 'stdout'
  readonly notice?: (answer: Answer, profile: Profile) => string | null
  readonly isPrinted?: (answer: Answer, profile: Profile) => boolean
  readonly exitCode?: (answer: Answer) => number
}

/** Converts the input of an operation to the request that the command sends. */
export function requestOf<Input>(operation: Operation<Input, unknown>, input: Received<Input>): AnyCall {
  if (operation.form === 'list') return { list: operation.path, filters: (input as ListInput).filters ?? [] }
  const request = encodeRequest(operation, input)
  return operation.form === 'stream' ? { ...request, inParts: true } : request
}

function usageOf(field: Field): readonly string[] {
  const { flag, optional } = field
  if (flag === undefined) return []
  return [optional === true ? `[${flag}${isRepeated(field) ? ' ...' : ''}]` : flag]
}

/** Defines the command of an operation. */
export function command<Input, Answer>(
  operation: Operation<Input, Answer>,
  { flags = [], ask = (input) => requestOf(operation, input), ...words }: NoInfer<CommandOf<Input, Answer>>,
): OperatorCommand {
  const fields = fieldsOf(operation).map(([, field]) => field)
  const positionals = fields.flatMap(({ argument }) => argument ?? [])
  const help = [
    ...fields.flatMap(({ flag, help = '' }) => (flag === undefined ? [] : [[flag, help] as const])),
    ...flags,
  ]
  const optionOf = (flag: string) => {
    const multiple = fields.some((field) => field.flag === flag && isRepeated(field))
    return [flagName(flag), { type: flag.includes(' ') ? 'string' : 'boolean', multiple }] as const
  }
  return {
    path: operation.path,
    usage: [words.name, ...positionals, ...fields.flatMap(usageOf)].join(' '),
    positionals: positionals.length,
    options: Object.fromEntries(help.map(([flag]) => optionOf(flag))),
    help,
    ask: async (given, readInput, { hasPresets }) =>
      await ask(readFields(operation, given, hasPresets) as Received<Input>, { given, readInput }),
    ...words,
  }
}
