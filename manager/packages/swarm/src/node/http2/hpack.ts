import { type IncomingHttpHeaders, type OutgoingHttpHeaders, sensitiveHeaders } from 'node:http2'
import { HpackDecoder } from './hpack-decoder.ts'
import { HEADER_KIND, type HeaderField, STATIC_FIELDS } from './hpack-field.ts'

export { HpackError } from './hpack-decoder.ts'

/** A request has invalid fields (RFC 9113 section 8.1.1). The request fails, but the connection stays open. */
export class MalformedHeadersError extends Error {}

/** The error is created only once, because creating a stack trace takes much longer than handling the invalid frame. */
const MALFORMED_HEADERS_ERROR = new MalformedHeadersError('a field of the request is invalid, misplaced or missing')

/** Reads header blocks of one connection, in their order. */
export interface HeaderReader {
  /**
   * Decodes a block to the same object that `node:http2` would give. Returns null if the header list is larger than
   * `maxBytes`.
   *
   * @param isTrailer - Whether the block comes after the body.
   * @throws HpackError for a block that cannot be read
   * @throws MalformedHeaders
   */
  readonly read: (block: Uint8Array, isTrailer?: boolean) => IncomingHttpHeaders | null
}

/** Options of {@link createHeaderReader}. */
export interface HeaderReaderOptions {
  /** The limit for one header list. Each field counts with its name, its value and 32 bytes. */
  readonly maxBytes: number
  /** The size of the HPACK dynamic table that this endpoint announces in its SETTINGS frame. */
  readonly tableBytes?: number
}

/**
 * If one of these headers is repeated, only its first value is used. The values of other repeated headers are joined.
 */
const SINGLE_VALUE_HEADERS = new Set([
  ...['access-control-allow-credentials', 'access-control-max-age', 'access-control-request-method', 'age'],
  ...['authorization', 'content-encoding', 'content-language', 'content-length', 'content-location', 'content-md5'],
  ...['content-range', 'content-type', 'date', 'dnt', 'etag', 'expires', 'from', 'host', 'if-match'],
  ...['if-modified-since', 'if-none-match', 'if-range', 'if-unmodified-since', 'last-modified', 'location'],
  ...['max-forwards', 'proxy-authorization', 'range', 'referer', 'retry-after', 'tk', 'upgrade-insecure-requests'],
  ...['user-agent', 'x-content-type-options'],
])
const REQUIRED_PSEUDO_HEADERS = HEADER_KIND.method | HEADER_KIND.scheme | HEADER_KIND.path

const MAX_REMEMBERED_BLOCK_BYTES = 128

class HpackHeaderReader implements HeaderReader {
  readonly #decoder: HpackDecoder
  readonly #maxBytes: number
  /** The previous request, if its block was short and did not change the table. An idle node repeats one block. */
  #last: { readonly block: string; readonly headers: IncomingHttpHeaders } | null = null

  constructor({ maxBytes, tableBytes = 4096 }: HeaderReaderOptions) {
    this.#decoder = new HpackDecoder(tableBytes)
    this.#maxBytes = maxBytes
  }

  read(block: Uint8Array, isTrailer = false): IncomingHttpHeaders | null {
    const text =
      isTrailer || block.length > MAX_REMEMBERED_BLOCK_BYTES
        ? null
        : (Reflect.apply(String.fromCharCode, null, block) as string)
    if (this.#last?.block === text) return this.#last.headers
    this.#last = null
    const { changes } = this.#decoder
    const headers = this.#decode(block, isTrailer)
    if (text !== null && headers !== null && changes === this.#decoder.changes) this.#last = { block: text, headers }
    return headers
  }

  #decode(block: Uint8Array, isTrailer: boolean): IncomingHttpHeaders | null {
    const fields = this.#decoder.read(block, this.#maxBytes)
    if (fields === null) return null
    checkHeaderKinds(fields, isTrailer)
    // An object that is created this way shares its V8 hidden class with similar objects. So it needs less than half
    // the memory of an object from Object.create(null).
    const headers = Object.setPrototypeOf({}, null) as Record<string | symbol, string | string[]>
    for (const { name, value } of fields) {
      const before = headers[name]
      if (before === undefined) headers[name] = name === 'set-cookie' ? [value] : value
      else if (typeof before !== 'string') before.push(value)
      else if (!SINGLE_VALUE_HEADERS.has(name)) headers[name] = `${before}${name === 'cookie' ? '; ' : ', '}${value}`
    }
    headers[sensitiveHeaders] = fields.filter(({ isSensitive }) => isSensitive).map(({ name }) => name)
    return headers
  }
}

function checkHeaderKinds(fields: readonly HeaderField[], isTrailer: boolean): void {
  let seen = 0
  let isAfterPseudo = isTrailer
  for (const { part } of fields) {
    if (part === HEADER_KIND.wrong || (part !== HEADER_KIND.plain && (isAfterPseudo || (seen & part) !== 0)))
      throw MALFORMED_HEADERS_ERROR
    if (part === HEADER_KIND.plain) isAfterPseudo = true
    seen |= part
  }
  if (!isTrailer && (seen & REQUIRED_PSEUDO_HEADERS) !== REQUIRED_PSEUDO_HEADERS) throw MALFORMED_HEADERS_ERROR
}

export const createHeaderReader = (options: HeaderReaderOptions): HeaderReader => new HpackHeaderReader(options)

/** The first index of each name in the static table. */
const STATIC_INDEXES = new Map(STATIC_FIELDS.map(({ name }, number) => [name, number] as const).reverse())

/**
 * Encodes an HPACK integer.
 *
 * @param head - The bits of the first byte that precede the integer.
 */
function encodeInteger(number: number, mask: number, head = 0): string {
  if (number < mask) return String.fromCharCode(head | number)
  let text = String.fromCharCode(head | mask)
  let left = number - mask
  for (; left >= 0x80; left >>= 7) text += String.fromCharCode(0x80 | (left & 0x7f))
  return text + String.fromCharCode(left)
}

const encodeString = (text: string): string => encodeInteger(text.length, 0x7f) + text

function encodeField(name: string, value: string): string {
  const first = STATIC_INDEXES.get(name)
  if (first === undefined) return `\0${encodeString(name)}${encodeString(value)}`
  for (let number = first; STATIC_FIELDS[number]?.name === name; number++)
    if (STATIC_FIELDS[number]?.value === value) return encodeInteger(number, 0x7f, 0x80)
  return encodeInteger(first, 0x0f) + encodeString(value)
}

/**
 * The HPACK instruction that sets the size of the peer's dynamic table to 0, regardless of the size that the peer's
 * settings allow (RFC 7541 section 4.2).
 */
const DISABLE_DYNAMIC_TABLE = '\x20'

const frozenBlocks = new WeakMap<OutgoingHttpHeaders, Uint8Array>()

/**
 * Encodes a header block that needs no dynamic table. Pseudo-headers come first, as HTTP/2 requires. A frozen object is
 * encoded only once.
 */
export function encodeHeaderBlock(headers: OutgoingHttpHeaders): Uint8Array {
  const known = frozenBlocks.get(headers)
  if (known !== undefined) return known
  let [pseudo, plain] = [DISABLE_DYNAMIC_TABLE, '']
  for (const name of Object.keys(headers)) {
    const value = headers[name]
    if (value === undefined) continue
    for (const each of Array.isArray(value) ? value : [value]) {
      const field = encodeField(name.toLowerCase(), String(each))
      if (name.startsWith(':')) pseudo += field
      else plain += field
    }
  }
  const block = Buffer.from(pseudo + plain, 'latin1')
  if (Object.isFrozen(headers)) frozenBlocks.set(headers, block)
  return block
}
