import type { FieldKind, FieldTypes } from './field-kinds.ts'

/** One field of an operation, with its names in a request and on the command line. */
export interface OperationField {
  readonly kind: FieldKind
  readonly optional?: true
  /**
   * The field's name in a request, if that differs from the name in the API. Never change this name, because commands
   * of the last release send it.
   */
  readonly wire?: string
  /**
   * A client-side default: the value that a method or the `leastwise` command sends if the caller gives none. The
   * manager does not apply this value to a request that lacks the field.
   */
  readonly preset?: unknown
  /**
   * If set, a method accepts `Infinity`, and a flag accepts `unlimited`. The request then omits the field, which means
   * no limit.
   */
  readonly unlimited?: true
  /** If set, the method fills in this field itself. The API reference then does not list the field. */
  readonly isSetByMethod?: true
  /** The placeholder of a positional argument of the command, such as `NAME|ID`. */
  readonly argument?: string
  /** The flag of the command with its placeholder, such as `--ttl 1h`. */
  readonly flag?: string
  /** The explanation of the flag. */
  readonly help?: string
  /**
   * An alternative to `flag`: several flags with their explanations. The command combines these flags into the value of
   * the field.
   */
  readonly flags?: readonly (readonly [flag: string, help: string])[]
  /** The strings that the flag accepts for a duration of zero. If absent, the flag refuses zero. */
  readonly zero?: RegExp
}

type FieldKindOfType<Value> = {
  [Kind in FieldKind]: [FieldTypes[Kind], Value] extends [Value, FieldTypes[Kind]] ? Kind : never
}[FieldKind]

/** The compiler checks that each property of the input has a field of a matching kind. */
export type OperationFields<Input> = {
  readonly [Name in keyof Input]-?: OperationField & {
    readonly kind: FieldKindOfType<Exclude<Input[Name], undefined>>
  } & (object extends Pick<Input, Name> ? { readonly optional: true } : { readonly optional?: never })
}

/** An operation with any input and answer. */
export interface AnyOperation {
  /** The URL path of the operation's request. */
  readonly path: string
  /**
   * - `call` gives one answer, after the manager has read the newest entries of the log.
   * - `read` works like `call` for a request from another process. In the manager's own process, the method returns
   *   synchronously.
   * - `list` is a `read` whose answer can come in pages.
   * - `stream` gives an answer as a sequence of messages.
   */
  readonly form: 'call' | 'list' | 'read' | 'stream'
  /**
   * The least rights with which an operator can call the operation.
   *
   * - `read`: every operator. The answer has no secret and no output of a task.
   * - `zone`: an operator of a zone, if the call stays in that zone.
   * - `all`: only an operator with all rights.
   *
   * Each commit is checked too. So an operation with `read` changes nothing for a read-only operator.
   */
  readonly needs: 'all' | 'read' | 'zone'
  /** The method that programs call, or the reason why there is none. */
  readonly method: string | { readonly reason: string }
  readonly fields: object
  /** Operators on other machines are refused, because the operation names a file of the manager's machine. */
  readonly isLocalOnly?: true
  /**
   * If set, the fields are sent in the query string. An operation with a field of the kind `bytes` always uses the
   * query string.
   */
  readonly inQuery?: true
  /**
   * If set, the method refuses an option whose value is `undefined`. Without this check, a caller that passes an unset
   * variable could remove a limit by mistake.
   */
  readonly refusesUndefined?: true
}

/**
 * The definition of an operation. The validation, the wire form, the flags and the reference page are derived from it.
 */
export interface OperationDefinition<Input, Answer> extends AnyOperation {
  readonly fields: OperationFields<Input>
  /**
   * Checks that the fields of a method's input are consistent with each other. Throws a `TypeError` if they are not.
   */
  readonly validate?: (input: Input) => void
  /**
   * This field is never set. The field only declares the type of the answer, or of each message of a streamed answer.
   */
  readonly answer?: Answer
}

export interface CallOperation<Input, Answer> extends OperationDefinition<Input, Answer> {
  readonly form: 'call'
}

export interface ReadOperation<Input, Answer> extends OperationDefinition<Input, Answer> {
  readonly form: 'read'
}

export interface StreamOperation<Input, Part> extends OperationDefinition<Input, Part> {
  readonly form: 'stream'
}

/** The request for a list. */
export interface ListInput {
  /** The filters, each as `NAME=VALUE`. */
  readonly filters?: readonly string[]
  /**
   * The cursor after which the requested page starts. The cursor is empty for the first page. Without this field, the
   * answer is the whole list.
   */
  readonly after?: string
}

export interface ListOperation<Filter, Item> extends OperationDefinition<ListInput, readonly Item[]> {
  readonly form: 'list'
  readonly filters: readonly (keyof Filter & string)[]
}

/** The input of an operation without fields, and the filter of a list without filters. */
export type NoFields = object

/**
 * The input in the form that a handler receives. A secret's value is copied into bytes, and the handler's caller wipes
 * that copy.
 */
export type OperationHandlerInput<Input> = {
  readonly [Name in keyof Input]: unknown extends Input[Name]
    ? unknown
    : Uint8Array extends Input[Name]
      ? Exclude<Input[Name], string>
      : Input[Name]
}

/** Defines an operation that returns a list. The client sends `after` and `filters` for every list. */
export const defineListOperation = <Filter, Item>(
  definition: Pick<ListOperation<Filter, Item>, 'filters' | 'method' | 'needs' | 'path'>,
): ListOperation<Filter, Item> => ({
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

export const listOperationFields = ({
  fields,
}: AnyOperation): readonly (readonly [name: string, field: OperationField])[] =>
  Object.entries(fields as Readonly<Record<string, OperationField>>)
