import { checkArgument, knownOptions, noneUndefined, type Wanted } from '../system/options.ts'
import { KINDS, type KindRules } from './field-kinds.ts'
import {
  type AnyOperation,
  type Call,
  fieldsOf,
  type List,
  type ListInput,
  type Operation,
  type Read,
  type Received,
  type Stream,
} from './operation.ts'

/** Where a manager runs: in this process, or in another one. */
export type Place = 'here' | 'remote'

/** The result of a method that only reads: the value for a manager in this process, and a promise for another one. */
export type Reading<Where extends Place, Value> = { readonly here: Value; readonly remote: Promise<Value> }[Where]

/**
 * The input of a method: its own arguments, and then the program's options. The options can hold every field that the
 * arguments do not.
 */
export type MethodInput<Input, Name extends keyof Input> = [args: Pick<Input, Name>, options?: Omit<Input, Name>]

/** Carries operations to a manager. Each function validates its input first. */
export interface Caller<Where extends Place> {
  readonly call: <Input, Answer, Name extends keyof Input = never>(
    operation: Call<Input, Answer> | Read<Input, Answer>,
    ...given: MethodInput<NoInfer<Input>, Name>
  ) => Promise<Answer>
  /** @param pick - Converts the answer to the result of the method. */
  readonly read: <Input, Answer, Result = Answer>(
    operation: Read<Input, Answer>,
    input: NoInfer<Input>,
    pick?: (answer: Answer) => Result,
  ) => Reading<Where, NoInfer<Result>>
  readonly list: <Filter, Item>(
    operation: List<Filter, Item>,
    filter?: NoInfer<Filter>,
  ) => Reading<Where, readonly Item[]>
  /** The option `signal` ends the stream, which then throws the signal's reason. */
  readonly follow: <Input, Part, Name extends keyof Input = never>(
    operation: Stream<Input, Part>,
    args: Pick<NoInfer<Input>, Name>,
    options?: Omit<NoInfer<Input>, Name> & Abortable,
  ) => AsyncGenerator<Part, void, void>
}

/** The option of a call that waits. */
export interface Abortable {
  /** Ends the wait. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal
}

const nameOf = ({ method, path }: AnyOperation): string => (typeof method === 'string' ? method : path)

/**
 * Validates the arguments and options of a method. Returns a copy of them, with the presets.
 *
 * @param more - Further options of the method, which are no fields. They are not in the result.
 * @throws TypeError with the name of the first invalid argument or option.
 */
export function inputOf<Input>(
  operation: Operation<Input, unknown>,
  [args, ...rest]: readonly [args: object, options?: unknown],
  more: Readonly<Record<string, `${Wanted}?`>> = {},
): Received<Input> {
  const [method, fields] = [nameOf(operation), fieldsOf(operation)]
  const wanted: Record<string, Wanted | `${Wanted}?`> = { ...more }
  const isLifted = (name: string): boolean => Reflect.get(Object(rest[0]) as object, name) === Infinity
  for (const [name, { kind, optional, unlimited }] of fields)
    if (unlimited === true && isLifted(name)) wanted[name] = 'a number'
    else if (!(name in args)) wanted[name] = optional === true ? `${KINDS[kind].wanted}?` : KINDS[kind].wanted
    else checkArgument(method, name, Reflect.get(args, name), KINDS[kind].wanted)
  // A method without options is called with one element. A program that forgets its options passes undefined.
  const options = knownOptions(method, (rest.length === 0 ? {} : rest[0]) as object, wanted)
  if (operation.refusesUndefined === true) noneUndefined(method, options)
  const input: Record<string, unknown> = {}
  for (const [name, { kind, preset, unlimited }] of fields) {
    if (unlimited === true && isLifted(name)) continue
    const given: unknown = Reflect.get(name in args ? args : options, name)
    const value = given === undefined ? preset : given
    if (value !== undefined) input[name] = (KINDS[kind] as KindRules<unknown>).copy?.(value) ?? value
  }
  operation.validate?.(input as Input)
  return input as Received<Input>
}

/**
 * Validates the filter of a list, and converts it to a request.
 *
 * @throws TypeError also for a filter that is undefined or empty: it would select everything.
 */
export function filtersOf<Filter>(
  operation: List<Filter, unknown>,
  filter: object,
): Required<Pick<ListInput, 'filters'>> {
  const method = nameOf(operation)
  const wanted = Object.fromEntries(
    operation.filters.map((name) => [name, 'one or more strings that are not empty?' as const]),
  )
  noneUndefined(method, knownOptions(method, filter, wanted))
  const entries = Object.entries(filter as Readonly<Record<string, string | readonly string[]>>)
  return { filters: entries.flatMap(([name, values]) => [values].flat().map((value) => `${name}=${value}`)) }
}

/** Overwrites the secret values in an input with zeros. */
export function wipe(operation: AnyOperation, input: object): void {
  for (const [name, { kind }] of fieldsOf(operation)) {
    const value: unknown = Reflect.get(input, name)
    if (kind === 'bytes' && value instanceof Uint8Array) value.fill(0)
  }
}

/**
 * Returns the first part of a stream.
 *
 * @throws TypeError if the stream ends without a part. A manager sends one, or an error.
 */
export async function firstPart<Part>(parts: AsyncIterable<Part>): Promise<Part> {
  for await (const part of parts) return part
  throw new TypeError('the stream has ended without an answer')
}
