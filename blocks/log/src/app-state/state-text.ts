// Encodes an application's value as a string from which an exact copy can be made.
//
// The encoding of `tagged-json.ts` loses details: shared references to one object, undefined fields, -0, `Buffer`, a
// null prototype. Without these details, a state from a snapshot would behave differently from a state that was
// computed from its events.
//
// Long strings are kept beside the text, so all copies share them. The cost of a copy or a comparison then follows the
// number of objects, and not their bytes. That makes a refusal quick even in a state of 256 MiB.

import { STORED_FORM } from '@leastwise/base'
import {
  asBuffer,
  decodeUtf8,
  PIECE_LENGTH,
  type PutText,
  putBase64String,
  putJsonString,
  TextWriter,
} from './large-text.ts'
import { LONG_VALUE_PLACEHOLDER, type LongValue, MAX_NESTING_DEPTH, StateEncoder } from './state-encoder.ts'

/** An encoded value, with its size. */
export interface EncodedState {
  /**
   * The value as JSON. Strings, booleans, null and finite numbers are unchanged. Any other value is an array whose
   * first item is a type tag.
   */
  readonly text: string
  /** The values that have a placeholder in `text`, in order. */
  readonly longValues: readonly LongValue[]
  /** How many bytes they would add to `text`. */
  readonly longBytes: number
  /** The size of `text` with them. */
  readonly exactBytes: number
  /** The heap that the value needs while it is encoded or rebuilt, in addition to one byte for each character. */
  readonly heapBytes: number
  /** Whether the simpler encoding of `tagged-json.ts` can also represent this value without loss. */
  readonly isPlain: boolean
  /** Why `tagged-json.ts` cannot encode the value; null if it can. */
  readonly flaw: string | null
  /** Why only a journal can store the value; null if a manager can too. */
  readonly journalOnly: string | null
  /** The approximate size of the value in a snapshot. */
  readonly bytes: number
}

/** A state up to this size is encoded at each use. That takes a few hundredths of a millisecond. */
export const MAX_SMALL_STATE_BYTES = 4096

/** Writes a long value as JSON. */
function putLongValue(value: LongValue, put: PutText): void {
  if (typeof value !== 'string') putBase64String(value, put)
  else if (value.length > PIECE_LENGTH) putJsonString(value, put)
  else put(JSON.stringify(value))
}

/** Returns how many bytes longer a text gets if these values replace their placeholders. */
function measure(values: readonly LongValue[]): number {
  let bytes = -values.length * LONG_VALUE_PLACEHOLDER.length
  const count: PutText = (piece) => {
    bytes += Buffer.byteLength(piece)
  }
  for (const value of values) {
    if (typeof value === 'string') putLongValue(value, count)
    else bytes += 4 * Math.ceil(value.length / 3) + '""'.length
  }
  return bytes
}

/** Measures only the values between the start and the end that both lists have in common. */
function measureChange(values: readonly LongValue[], { longValues: former, longBytes }: EncodedState): number {
  const maxCommon = Math.min(values.length, former.length)
  let atStart = 0
  while (atStart < maxCommon && values[atStart] === former[atStart]) atStart += 1
  let atEnd = 0
  while (atStart + atEnd < maxCommon && values.at(-1 - atEnd) === former.at(-1 - atEnd)) atEnd += 1
  const middleOf = (list: readonly LongValue[]): readonly LongValue[] => list.slice(atStart, list.length - atEnd)
  return longBytes - measure(middleOf(former)) + measure(middleOf(values))
}

interface EncodeOptions {
  /** The maximum nesting. Values that an earlier release has stored have no limit. */
  readonly levels?: number
  /** The encoding of a similar value. It only saves time. */
  readonly similar?: EncodedState
}

/** @throws TypeError for a value that cannot be copied, such as a function or an instance of a class. */
export function encodeState(value: unknown, { levels = MAX_NESTING_DEPTH, similar }: EncodeOptions = {}): EncodedState {
  const encoder = new StateEncoder(similar?.longValues ?? [])
  encoder.encode(value, levels)
  const text = encoder.end()
  const { longValues, isPlain, flaw, journalOnly, extraPlainBytes, heapBytes } = encoder
  const longBytes = similar === undefined ? measure(longValues) : measureChange(longValues, similar)
  const exactBytes = Buffer.byteLength(text) + longBytes
  // A snapshot holds a value that is not plain in both encodings, so its text counts twice.
  const bytes = exactBytes * (isPlain ? 1 : 2) + extraPlainBytes
  return { text, longValues, longBytes, exactBytes, heapBytes, isPlain, flaw, journalOnly, bytes }
}

/** Like {@link encodeState}, but returns null if the value cannot be encoded. */
export function tryEncodeState(value: unknown, options?: EncodeOptions): EncodedState | null {
  try {
    return encodeState(value, options)
  } catch {
    return null
  }
}

/** Whether a value still has exactly this encoding. */
export function hasEncoding(value: unknown, expected: EncodedState): boolean {
  const actual = tryEncodeState(value, { similar: expected })
  // Unchanged bytes are the very copy that `expected` has.
  return actual?.text === expected.text && actual.longValues.every((value, at) => value === expected.longValues[at])
}

/** Returns the text with its long values, as a snapshot stores it. A large one lies outside the heap. */
export function exactTextOf({ text, longValues, exactBytes }: EncodedState): string {
  const writer = new TextWriter(exactBytes)
  let start = 0
  for (const value of longValues) {
    const end = text.indexOf(LONG_VALUE_PLACEHOLDER, start)
    writer.put(text.slice(start, end))
    putLongValue(value, writer.put)
    start = end + LONG_VALUE_PLACEHOLDER.length
  }
  writer.put(text.slice(start))
  return decodeUtf8(writer.end())
}

/** The objects that were decoded, and the long values that are still to come. */
interface Decoding {
  readonly objects: unknown[]
  readonly longValues: Iterator<LongValue>
  /** Whether the result may share long byte arrays with the encoding, because no code changes it. */
  readonly isReadOnly: boolean
}

const notEncoded = (): TypeError => new TypeError('the string is not a result of encodeState')

function takeLongValue({ longValues }: Decoding): LongValue {
  const next = longValues.next()
  if (next.done === true) throw notEncoded()
  return next.value
}

/** Returns the content of a byte array, which is in base64 or a long value. */
function decodeBytes(json: unknown, decoding: Decoding): Uint8Array {
  const content = Array.isArray(json) ? takeLongValue(decoding) : String(json)
  if (typeof content === 'string') return new Uint8Array(Buffer.from(content, 'base64'))
  return decoding.isReadOnly ? content : new Uint8Array(content)
}

/** Decodes a part, and frees its JSON. Otherwise the heap would hold a large state twice. */
function takePart(parts: unknown[], at: number, decoding: Decoding): unknown {
  const json = parts[at]
  if (typeof json === 'object') parts[at] = null
  return decodeJsonValue(json, decoding)
}

function decodeJsonValue(json: unknown, decoding: Decoding): unknown {
  if (!Array.isArray(json)) return json
  const parts: unknown[] = json
  const tag = parts[0]
  // The tag `same` names an object by its number. The encoder numbers an object before its members, so each object is
  // remembered here before its members are decoded.
  const remember = <Value>(value: Value): Value => {
    decoding.objects.push(value)
    return value
  }
  switch (tag) {
    case 'o':
    case 'bare': {
      const record = remember((tag === 'o' ? {} : Object.create(null)) as Record<string, unknown>)
      for (let at = 1; at < parts.length; at += 2) {
        const key = String(parts[at])
        const value = takePart(parts, at + 1, decoding)
        // An assignment fails for `__proto__`, and for each field of a frozen `Object.prototype`.
        if (!(key in record)) record[key] = value
        else Object.defineProperty(record, key, { value, configurable: true, enumerable: true, writable: true })
      }
      return record
    }
    case 'a': {
      // An array that grows by `push` would reserve room for further items.
      const list = remember(parts.slice(1))
      for (let at = 1; at < parts.length; at += 1) list[at - 1] = takePart(parts, at, decoding)
      return list
    }
    case 'set': {
      const set = remember(new Set())
      for (let at = 1; at < parts.length; at += 1) set.add(takePart(parts, at, decoding))
      return set
    }
    case 'map': {
      const map = remember(new Map())
      for (let at = 1; at < parts.length; at += 2)
        map.set(takePart(parts, at, decoding), takePart(parts, at + 1, decoding))
      return map
    }
    case 'date':
      return remember(new Date(Number(parts[1])))
    case 'bytes':
      return remember(decodeBytes(parts[1], decoding))
    case 'buffer':
      return remember(asBuffer(decodeBytes(parts[1], decoding)))
    case 'u32':
      return remember(Uint32Array.from(parts.slice(1), Number))
    case 'opaque': {
      const state = remember({ [STORED_FORM]: (): unknown => stored })
      const stored = takePart(parts, 1, decoding)
      return state
    }
    case 'same':
      return decoding.objects[Number(parts[1])]
    case 'long':
      return takeLongValue(decoding)
    case 'bigint':
      return BigInt(String(parts[1]))
    case 'number':
      return Number(parts[1])
    case 'undefined':
      return undefined
    default:
      throw notEncoded()
  }
}

/** Decodes a result of {@link exactTextOf}. */
export const decodeState = (text: string): unknown =>
  decodeJsonValue(JSON.parse(text), { objects: [], longValues: [].values(), isReadOnly: false })

/** Returns a new copy of an encoded value. A copy that is only read shares the long byte arrays. */
export const copyOfState = (
  { text, longValues }: EncodedState,
  { isReadOnly = false }: { isReadOnly?: boolean } = {},
): unknown => decodeJsonValue(JSON.parse(text), { objects: [], longValues: longValues.values(), isReadOnly })
