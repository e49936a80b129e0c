import type { FieldKind, FieldTypes } from './field-kinds.ts'

/** One field of an operation, with its names in a request and on the command line. */
export interface Field {
  readonly kind: FieldKind
  readonly optional?: true
  /** The name in a request, if it differs from the name in a program. Released commands send it: never change it. */
  readonly wire?: string
  /** The value that a method and `leastwise` send if none is given. A request without the field has no default. */
  readonly preset?: unknown
  /** A method takes `Infinity`, and a flag `unlimited`. The request then lacks the field, which means no limit. */
  readonly unlimited?: true
  /** The method sets this field by itself, so the reference does not offer it to programs. */
  readonly isSetByMethod?: true
  /** The placeholder of a positional argument of the command, such as `NAME|ID`. */
  readonly argument?: string
  /** The flag of the command with its placeholder, such as `--ttl 1h`. */
  readonly flag?: string
  /** The explanation of the flag. */
  readonly help?: string
  /** The spellings that the flag accepts for a duration of zero. Without it, zero is refused. */
  readonly zero?: RegExp
}

type KindOf<Value> = {
  [Kind in FieldKind]: [FieldTypes[Kind], Value] extends [Value, FieldTypes[Kind]] ? Kind : never
}[FieldKind]

/** The compiler checks that each property of the input has a field of a matching kind. */
export type Fields<Input> = {
  readonly [Name in keyof Input]-?: Field & {
    readonly kind: KindOf<Exclude<Input[Name], undefined>>
  } & (object extends Pick<Input, Name> ? { readonly optional: true } : { readonly optional?: never })
}

/** An operation with any input and answer. */
export interface AnyOperation {
  /** The path of its request. */
  readonly path: string
  /**
   * - `call` gives one answer, after the manager has caught up with the log.
   * - `read` does the same for a request. The method of a manager in the same process answers at once.
   * - `list` is a `read` whose answer can come in pages.
   * - `stream` gives an answer in parts.
   */
  readonly form: 'call' | 'list' | 'read' | 'stream'
  /** The method that programs call, or the reason why there is none. */
  readonly method: string | { readonly reason: string }
  readonly fields: object
  /** Operators on other machines are refused, because the operation names a file of the manager's machine. */
  readonly isLocalOnly?: true
  /** The fields are sent in the query. That is also so for every operation with a field of the kind `bytes`. */
  readonly inQuery?: true
  /** The method refuses an option that is `undefined`. A variable that is not set must not lift a limit. */
  readonly refusesUndefined?: true
}

/** The definition of an operation. It gives the validation, the wire form, the flags and the reference entry. */
export interface Operation<Input, Answer> extends AnyOperation {
  readonly fields: Fields<Input>
  /** Checks the fields of a method against each other. It throws a `TypeError`. */
  readonly validate?: (input: Input) => void
  /** Never set. It carries the type of the answer, or of each part. */
  readonly answer?: Answer
}

export interface Call<Input, Answer> extends Operation<Input, Answer> {
  readonly form: 'call'
}

export interface Read<Input, Answer> extends Operation<Input, Answer> {
  readonly form: 'read'
}

export interface Stream<Input, Part> extends Operation<Input, Part> {
  readonly form: 'stream'
}

/** The request for a list. */
export interface ListInput {
  /** Each as `NAME=VALUE`. */
  readonly filters?: readonly string[]
  /** Asks for the page after this key, which is empty for the first page. Without it, the answer is the whole list. */
  readonly after?: string
}

export interface List<Filter, Item> extends Operation<ListInput, readonly Item[]> {
  readonly form: 'list'
  readonly filters: readonly (keyof Filter & string)[]
}

/** The input of an operation without fields, and the filter of a list without filters. */
export type None = object

/** The input as a handler gets it. A secret's value is a copy in bytes, which the caller of the handler wipes. */
export type Received<Input> = {
  readonly [Name in keyof Input]: unknown extends Input[Name]
    ? unknown
    : Uint8Array extends Input[Name]
      ? Exclude<Input[Name], string>
      : Input[Name]
}

/** Defines a list. Released commands send `after` and `filters` for every list. */
export const list = <Filter, Item>(
  definition: Pick<List<Filter, Item>, 'filters' | 'method' | 'path'>,
): List<Filter, Item> => ({
  ...definition,
  form: 'list',
  fields: {
    after: { kind: 'string', optional: true },
    filters: {
      kind: 'strings',
      optional: true,
      ...(definition.filters.length === 0
        ? {}
        : {
            flag: `--filter ${definition.filters.join('|')}=VALUE`,
            help: 'list only what matches one value of each name; may be repeated',
          }),
    },
  },
})

export const fieldsOf = ({ fields }: AnyOperation): readonly (readonly [name: string, field: Field])[] =>
  Object.entries(fields as Readonly<Record<string, Field>>)
