import { checkArgument, type ExpectedType, refuseUndefinedOptions, validateOptions } from '../system/options/options.ts'
import { type FieldKindRules, RULES_BY_FIELD_KIND } from './field-kinds.ts'
import {
  type AnyOperation,
  type CallOperation,
  type ListInput,
  type ListOperation,
  listOperationFields,
  type OperationDefinition,
  type OperationHandlerInput,
  type ReadOperation,
  type StreamOperation,
} from './operation.ts'
import { maxBodyBytesOf } from './wire-form.ts'

/** Where a manager runs: in this process, or in another one. */
export type Place = 'here' | 'remote'

/**
 * The result of a read-only method. The result is a plain value for a manager in this process, and a promise for a
 * manager in another process.
 */
export type Reading<Where extends Place, Value> = { readonly here: Value; readonly remote: Promise<Value> }[Where]

/**
 * The parameters of a method: its positional arguments, followed by an options object. The options can hold every field
 * that is not a positional argument.
 */
export type MethodInput<Input, Name extends keyof Input> = [args: Pick<Input, Name>, options?: Omit<Input, Name>]

/** Sends operations to a manager. Each function validates its input first. */
export interface OperationCaller<Where extends Place> {
  readonly call: <Input, Answer, Name extends keyof Input = never>(
    operation: CallOperation<Input, Answer> | ReadOperation<Input, Answer>,
    ...given: MethodInput<NoInfer<Input>, Name>
  ) => Promise<Answer>
  /** @param pick - Converts the answer to the result of the method. */
  readonly read: <Input, Answer, Result = Answer>(
    operation: ReadOperation<Input, Answer>,
    input: NoInfer<Input>,
    pick?: (answer: Answer) => Result,
  ) => Reading<Where, NoInfer<Result>>
  readonly list: <Filter, Item>(
    operation: ListOperation<Filter, Item>,
    filter?: NoInfer<Filter>,
  ) => Reading<Where, readonly Item[]>
  /**
   * Calls an operation whose answer is a stream. Aborting the option `signal` ends the stream, which then throws the
   * signal's reason.
   */
  readonly follow: <Input, Part, Name extends keyof Input = never>(
    operation: StreamOperation<Input, Part>,
    args: Pick<NoInfer<Input>, Name>,
    options?: Omit<NoInfer<Input>, Name> & Abortable,
  ) => AsyncGenerator<Part, void, void>
}

/** The option that lets a caller abort a call that waits. */
export interface Abortable {
  /** Aborting this signal ends the wait. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal
}

const methodNameOf = ({ method, path }: AnyOperation): string => (typeof method === 'string' ? method : path)

/** Cuts a value one unit above the limit of a request. The rest is not copied, because the value will be refused. */
function cutAboveLimit(value: unknown, { path }: AnyOperation): unknown {
  const end = maxBodyBytesOf(path) + 1
  return typeof value === 'string' ? value.slice(0, end) : (value as Uint8Array | undefined)?.subarray(0, end)
}

/**
 * Validates the arguments and options of a method. Returns a copy of the input, with preset values for missing fields.
 *
 * @param more - Options of the method that are not fields of the operation. The result does not include these options.
 * @throws TypeError with the name of the first invalid argument or option.
 */
export function validateMethodInput<Input>(
  operation: OperationDefinition<Input, unknown>,
  [args, ...rest]: readonly [args: object, options?: unknown],
  more: Readonly<Record<string, `${ExpectedType}?`>> = {},
): OperationHandlerInput<Input> {
  const [method, fields] = [methodNameOf(operation), listOperationFields(operation)]
  const wanted: Record<string, ExpectedType | `${ExpectedType}?`> = { ...more }
  const isLifted = (name: string): boolean => Reflect.get(Object(rest[0]) as object, name) === Infinity
  for (const [name, { kind, optional, unlimited }] of fields)
    if (unlimited === true && isLifted(name)) wanted[name] = 'a number'
    else if (!(name in args))
      wanted[name] = optional === true ? `${RULES_BY_FIELD_KIND[kind].wanted}?` : RULES_BY_FIELD_KIND[kind].wanted
    else checkArgument(method, name, Reflect.get(args, name), RULES_BY_FIELD_KIND[kind].wanted)
  // An empty `rest` means that the method has no options. `rest[0]` is `undefined` if the caller has omitted required
  // options, and the validation then fails.
  const options = validateOptions(method, (rest.length === 0 ? {} : rest[0]) as object, wanted)
  if (operation.refusesUndefined === true) refuseUndefinedOptions(method, options)
  const input: Record<string, unknown> = {}
  for (const [name, { kind, preset, unlimited }] of fields) {
    if (unlimited === true && isLifted(name)) continue
    const given: unknown = Reflect.get(name in args ? args : options, name)
    const whole = given === undefined ? preset : given
    const value = kind === 'bytes' ? cutAboveLimit(whole, operation) : whole
    if (value !== undefined) input[name] = (RULES_BY_FIELD_KIND[kind] as FieldKindRules<unknown>).copy?.(value) ?? value
  }
  operation.validate?.(input as Input)
  return input as OperationHandlerInput<Input>
}

/**
 * Validates the filter of a list, and converts it to a request.
 *
 * @throws TypeError for an invalid filter. A filter value that is undefined or empty is invalid too, because it would
 * select everything.
 */
export function validateListFilter<Filter>(
  operation: ListOperation<Filter, unknown>,
  filter: object,
): Required<Pick<ListInput, 'filters'>> {
  const method = methodNameOf(operation)
  const wanted = Object.fromEntries(
    operation.filters.map((name) => [name, 'one or more strings that are not empty?' as const]),
  )
  refuseUndefinedOptions(method, validateOptions(method, filter, wanted))
  const entries = Object.entries(filter as Readonly<Record<string, string | readonly string[]>>)
  return { filters: entries.flatMap(([name, values]) => [values].flat().map((value) => `${name}=${value}`)) }
}

/** Overwrites the secret values in an input with zeros. */
export function wipeSecretFields(operation: AnyOperation, input: object): void {
  for (const [name, { kind }] of listOperationFields(operation)) {
    const value: unknown = Reflect.get(input, name)
    if (kind === 'bytes' && value instanceof Uint8Array) value.fill(0)
  }
}

/**
 * Returns the first message of a streamed answer.
 *
 * @throws TypeError if the stream ends without a message. A manager always sends a message or an error.
 */
export async function readFirstPart<Part>(parts: AsyncIterable<Part>): Promise<Part> {
  for await (const part of parts) return part
  throw new TypeError('the stream has ended without an answer')
}

/** Returns a streamed answer as text, with one line of JSON for each message. */
export async function joinJsonLines(parts: AsyncIterable<unknown>): Promise<string> {
  const lines: string[] = []
  for await (const part of parts) lines.push(`${JSON.stringify(part)}\n`)
  return lines.join('')
}
