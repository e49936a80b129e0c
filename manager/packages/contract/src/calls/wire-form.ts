import { ClusterError } from '../errors.ts'
import { importSecrets } from '../operations/secrets.ts'
import { hasExpectedType } from '../system/options/options.ts'
import { type FieldKindRules, RULES_BY_FIELD_KIND } from './field-kinds.ts'
import {
  type AnyOperation,
  listOperationFields,
  type OperationDefinition,
  type OperationHandlerInput,
} from './operation.ts'

// Limit: request of an operator. Beyond it: `INPUT_TOO_LARGE`.
export const MAX_BODY_BYTES: number = 1024 * 1024

/** It has room for the 16 MiB that one command may write, with names, quotes and comments. */
// Limit: file of one `secret import`. Beyond it: `INPUT_TOO_LARGE`.
export const MAX_ENV_FILE_BYTES: number = 32 * 1024 * 1024

/** Returns the size limit for the body of an operation's request. */
export const maxBodyBytesOf = (path: string): number =>
  path === importSecrets.path ? MAX_ENV_FILE_BYTES : MAX_BODY_BYTES

/** One request to a manager. */
export interface OperatorCall {
  /** The path of the operation, such as `secret/create`. */
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  /** JSON, or bytes that are sent unchanged. */
  readonly body?: Uint8Array | object
}

/** A request, after the manager has parsed it. */
export interface OperatorRequest {
  readonly query: URLSearchParams
  readonly bytes: Uint8Array
  /** True if the request came through the socket in the data directory. */
  readonly isLocal: boolean
}

/** Answers a request, with plain data or with {@link StreamedAnswer}. */
export type RequestResponder = (request: OperatorRequest) => unknown

/**
 * An answer that is a stream of messages. The stream runs until it ends or the signal aborts. This is the only kind of
 * answer that is a function.
 */
export type StreamedAnswer<Part = unknown> = (signal: AbortSignal) => AsyncIterable<Part> | Iterable<Part>

export const isStreamedAnswer = (answer: unknown): answer is StreamedAnswer => typeof answer === 'function'

const hasBytesField = (operation: AnyOperation): boolean =>
  listOperationFields(operation).some(([, { kind }]) => kind === 'bytes')

/** Whether the operation's fields are sent in the query string, and not in the body. */
const hasFieldsInQuery = (operation: AnyOperation): boolean => operation.inQuery === true || hasBytesField(operation)

/** Converts the input of an operation to its request. */
export function encodeRequest<Input>(
  operation: OperationDefinition<Input, unknown>,
  input: OperationHandlerInput<Input>,
): OperatorCall {
  const { path } = operation
  const sent: Record<string, unknown> = {}
  let bytes: unknown = new Uint8Array(0)
  for (const [name, { kind, wire = name }] of listOperationFields(operation)) {
    const value: unknown = Reflect.get(input, name)
    if (value === undefined) continue
    const { encode } = RULES_BY_FIELD_KIND[kind] as FieldKindRules<unknown>
    if (kind === 'bytes') bytes = value
    else sent[wire] = encode === undefined ? value : encode(value)
  }
  if (!hasFieldsInQuery(operation)) return { path, body: sent }
  const given = Object.entries(sent as Record<string, boolean | number | string | undefined>)
  const query = Object.fromEntries(
    given.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])),
  )
  return hasBytesField(operation) ? { path, query, body: bytes as Uint8Array } : { path, query }
}

function parseBody(bytes: Uint8Array): ReadonlyMap<string, unknown> {
  if (bytes.length === 0) return new Map()
  try {
    const value: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
    if (hasExpectedType(value, 'an object')) return new Map(Object.entries(value as object))
  } catch {
    // The parser's error is discarded, because it may quote the request's content. The generic error below is thrown
    // instead.
  }
  throw new ClusterError('USAGE', 'the request is not a JSON object')
}

/** Whether a field name is safe to repeat in a message. Any other string may be a misplaced secret. */
const isSafeToEcho = (name: string): boolean => /^[A-Za-z]{1,24}$/.test(name)

/**
 * Refuses a field that the operation does not know. An unknown field is often meant to set a limit, and without this
 * check that limit would be silently ignored.
 */
function refuseUnknownFields(place: string, given: Iterable<string>, known: readonly string[]): void {
  for (const name of given) {
    if (known.includes(name)) continue
    const field = isSafeToEcho(name) ? `no field ${name}` : 'no such field'
    const remedy = known.length === 0 ? 'leave it out' : `its fields are ${known.join(', ')}`
    throw new ClusterError('USAGE', `the ${place} has ${field}; ${remedy}`)
  }
}

/**
 * Validates a request, and converts it to the input of its operation.
 *
 * @throws ClusterError `USAGE`, `OPERATOR_REFUSED`
 */
export function decodeRequest<Input>(
  operation: OperationDefinition<Input, unknown>,
  { query, bytes, isLocal }: OperatorRequest,
): OperationHandlerInput<Input> {
  const { path } = operation
  if (operation.isLocalOnly === true && !isLocal)
    throw new ClusterError('OPERATOR_REFUSED', "this writes a file of the manager's machine; run the command there")
  const fields = listOperationFields(operation)
  const known = fields.flatMap(([name, { kind, wire = name }]) => (kind === 'bytes' ? [] : [wire]))
  const isInQuery = hasFieldsInQuery(operation)
  const inQuery = new Map(query)
  refuseUnknownFields(`query of ${path}`, inQuery.keys(), isInQuery ? known : [])
  if (inQuery.size < query.size)
    throw new ClusterError('USAGE', `the query of ${path} has a field twice; give each field once`)
  const inBody = hasBytesField(operation) ? new Map<string, unknown>() : parseBody(bytes)
  refuseUnknownFields(`body of ${path}`, inBody.keys(), isInQuery ? [] : known)

  const input: Record<string, unknown> = {}
  for (const [name, { kind, optional, wire = name }] of fields) {
    const { wanted, decode } = RULES_BY_FIELD_KIND[kind]
    const sent = kind === 'bytes' ? bytes : (isInQuery ? inQuery : inBody).get(wire)
    if (sent === undefined) {
      if (optional !== true) throw new ClusterError('USAGE', `the request lacks ${wire}`)
      continue
    }
    input[name] = decode === undefined ? sent : decode(sent, isInQuery)
    if (!hasExpectedType(input[name], wanted))
      throw new ClusterError('USAGE', `the field ${wire} of ${path} has to be ${wanted}`)
  }
  return input as OperationHandlerInput<Input>
}
