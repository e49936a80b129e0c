import {
  encodeRequest,
  type ListInput,
  listOperationFields,
  type OperationDefinition,
  type OperationField,
  type OperationHandlerInput,
} from '@leastwise/contract'
import type { RemoteManager } from '@leastwise/operator'
import type { AnyCommandCall, OperatorCommand, OutputStyle, ParsedArguments } from '../flags/command.ts'
import { flagNameOf, isRepeatableField, readFields } from '../flags/field-flags.ts'

/** The input that a command can read in addition to the fields of its operation. */
export interface CommandInput {
  readonly given: ParsedArguments
  readonly readInput: (maxBytes: number) => Promise<Uint8Array>
  /** Empty for a command with `isLocal`. */
  readonly manager: string | RemoteManager
}

/** The name and the output format of a command. Its arguments, flags and usage come from the operation. */
export interface CommandDefinition<Input, Answer>
  extends Pick<
      OperatorCommand,
      'isLocal' | 'name' | 'progress' | 'readsValue' | 'showUnsure' | 'summary' | 'takesRest'
    >,
    Partial<Pick<OperatorCommand, 'positionals' | 'usage'>> {
  /** The flags that are not fields of the operation, each with its help text. */
  readonly flags?: OperatorCommand['help']
  /**
   * Builds the request. Set this function if the command reads files or standard input, or takes several steps.
   *
   * @param input - The fields that were parsed from the arguments and flags.
   */
  readonly ask?: (input: OperationHandlerInput<Input>, line: CommandInput) => AnyCommandCall | Promise<AnyCommandCall>
  readonly show: (answer: Answer, style: OutputStyle) => string
  readonly pem?: readonly (Answer extends unknown ? keyof Answer & string : never)[]
  readonly to?: (answer: Answer) => 'stderr' | 'stdout'
  readonly notice?: (answer: Answer, given: ParsedArguments) => string | null
  readonly advice?: (answer: Answer, style: OutputStyle) => string | null
  readonly exitCode?: (answer: Answer) => number
}

/** Converts the input of an operation to the request that the command sends. */
export function buildRequest<Input>(
  operation: OperationDefinition<Input, unknown>,
  input: OperationHandlerInput<Input>,
): AnyCommandCall {
  if (operation.form === 'list') return { list: operation.path, filters: (input as ListInput).filters ?? [] }
  const request = encodeRequest(operation, input)
  return operation.form === 'stream' ? { ...request, inParts: true } : request
}

function formatFieldUsage(field: OperationField): readonly string[] {
  const { flag, optional } = field
  if (flag === undefined) return []
  return [optional === true ? `[${flag}${isRepeatableField(field) ? ' ...' : ''}]` : flag]
}

/** Defines the command of an operation. */
export function defineCommand<Input, Answer>(
  operation: OperationDefinition<Input, Answer>,
  { flags = [], ask = (input) => buildRequest(operation, input), ...words }: NoInfer<CommandDefinition<Input, Answer>>,
): OperatorCommand {
  const fields = listOperationFields(operation).map(([, field]) => field)
  const positionals = fields.flatMap(({ argument }) => argument ?? [])
  const combined = fields.flatMap((field) => field.flags ?? [])
  const help = [
    ...fields.flatMap(({ flag, help = '' }) => (flag === undefined ? [] : [[flag, help] as const])),
    ...combined,
    ...flags,
  ]
  const optionOf = (flag: string) => {
    const multiple =
      combined.some(([one]) => one === flag) || fields.some((field) => field.flag === flag && isRepeatableField(field))
    return [flagNameOf(flag), { type: flag.includes(' ') ? 'string' : 'boolean', multiple }] as const
  }
  return {
    path: operation.path,
    usage: [words.name, ...positionals, ...fields.flatMap(formatFieldUsage)].join(' '),
    positionals: positionals.length,
    options: Object.fromEntries(help.map(([flag]) => optionOf(flag))),
    help,
    ask: async (given, readInput, manager) =>
      await ask(readFields(operation, given) as OperationHandlerInput<Input>, {
        given,
        readInput,
        manager,
      }),
    ...words,
  }
}
