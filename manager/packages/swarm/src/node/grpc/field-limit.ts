import { type DescField, type DescMethod, ScalarType } from '@bufbuild/protobuf'
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'
import { ACCESS_TABLE } from '../../access.ts'
import { SwarmError } from '../../errors.ts'
import { toConnectError } from '../../wire/status.ts'
import { type FastPathCall, isBinaryGrpc, singleHeaderValue } from './fast-path-context.ts'
import { GRPC_PREFIX_BYTES, readMessageLength } from './request-body.ts'

/** A field of two bytes takes hundreds of bytes when it is decoded. The statuses of 10,000 tasks fit into this limit. */
// Limit: fields in a message to a manager. Beyond it: `REQUEST_TOO_LARGE`.
const MAX_REQUEST_FIELDS = 200_000
const MIN_FIELD_BYTES = 2

/** Covers the types that the node protocol uses. */
function wireTypeOf({ fieldKind, scalar }: DescField): WireType {
  if (scalar === ScalarType.DOUBLE) return WireType.Bit64
  const isNumber = fieldKind === 'scalar' && scalar !== ScalarType.STRING && scalar !== ScalarType.BYTES
  return isNumber || fieldKind === 'enum' ? WireType.Varint : WireType.LengthDelimited
}

/**
 * Returns what is left of `budget` after the fields of a message. A field with a wrong wire type uses up the budget. The
 * decoder ignores that type, so it would find other fields than this function has counted.
 *
 * @param fields - Undefined for an entry of a map, which has the strings 1 and 2.
 */
function subtractFields(budget: number, bytes: Uint8Array, fields?: readonly DescField[]): number {
  let left = budget
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len && left >= 0; left -= 1) {
    const [number, type] = reader.tag()
    const field = fields?.find((one) => one.number === number)
    const isBadEntry = fields === undefined && (number > 2 || type !== WireType.LengthDelimited)
    if (isBadEntry || type === WireType.StartGroup || (field !== undefined && type !== wireTypeOf(field))) return -1
    if (field?.message === undefined && field?.fieldKind !== 'map') reader.skip(type)
    else left = subtractFields(left, reader.bytes(), field.message?.fields)
  }
  return left
}

/**
 * Whether a message with its gRPC prefix is too costly to decode. A large message is also refused if its fields cannot
 * be counted. The application's own methods have no such limit.
 */
export function exceedsFieldLimit(framed: Uint8Array, method: DescMethod, { headers }: FastPathCall): boolean {
  const length = framed.length - GRPC_PREFIX_BYTES
  if (length <= MAX_REQUEST_FIELDS * MIN_FIELD_BYTES || length !== readMessageLength(framed)) return false
  if (!Object.hasOwn(ACCESS_TABLE, `${method.parent.typeName}/${method.name}`)) return false
  if (!isBinaryGrpc(singleHeaderValue(headers['content-type']))) return true
  try {
    return subtractFields(MAX_REQUEST_FIELDS, framed.subarray(GRPC_PREFIX_BYTES), method.input.fields) < 0
  } catch {
    return true
  }
}

/** Passes the messages of a request on, and fails at the first one that exceeds the limit. */
export async function* limitFields(
  messages: AsyncIterable<Uint8Array>,
  method: DescMethod,
  call: FastPathCall,
): AsyncGenerator<Uint8Array, void, void> {
  for await (const framed of messages) {
    if (exceedsFieldLimit(framed, method, call))
      throw toConnectError(new SwarmError('REQUEST_TOO_LARGE', 'the request has too many fields; send less at a time'))
    yield framed
  }
}
