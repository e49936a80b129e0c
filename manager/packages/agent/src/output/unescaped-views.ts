/** Output in which one kind of escape sequence is decoded. */
export interface OutputView {
  readonly bytes: Buffer
  /** Converts a position in `bytes` to the position in the output. */
  readonly positionOf: (at: number) => number
}

/** Decodes the escape sequence at a position. Returns null if it is malformed. */
type EscapeReader = (bytes: Buffer, at: number) => readonly [decoded: Iterable<number>, length: number] | null

const BACKSLASH = 0x5c
const PERCENT = 0x25
const LETTER_U = 0x75

const SHORT_ESCAPES: ReadonlyMap<number | undefined, ReturnType<EscapeReader>> = new Map(
  Object.entries({ b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', '"': '"', "'": "'", '/': '/', '\\': '\\' }).map(
    ([letter, decoded]) => [letter.charCodeAt(0), [[decoded.charCodeAt(0)], 2]],
  ),
)

/** Returns NaN unless all digits are there. */
function readHex(bytes: Buffer, from: number, digits: number): number {
  let value = 0
  for (let at = from; at < from + digits; at += 1)
    value = value * 16 + Number.parseInt(String.fromCharCode(bytes[at] ?? 0), 16)
  return value
}

const readCodeUnit = (bytes: Buffer, at: number): number =>
  bytes[at] === BACKSLASH && bytes[at + 1] === LETTER_U ? readHex(bytes, at + 2, 4) : Number.NaN

const readStringEscape: EscapeReader = (bytes, at) => {
  const first = readCodeUnit(bytes, at)
  if (Number.isNaN(first)) return SHORT_ESCAPES.get(bytes[at + 1]) ?? null
  const second = readCodeUnit(bytes, at + 6)
  const isSurrogatePair = first >= 0xd800 && first < 0xdc00 && second >= 0xdc00 && second < 0xe000
  const units = isSurrogatePair ? [first, second] : [first]
  return [Buffer.from(String.fromCharCode(...units)), 6 * units.length]
}

const readUrlEscape: EscapeReader = (bytes, at) => {
  const byte = readHex(bytes, at + 1, 2)
  return Number.isNaN(byte) ? null : [[byte], 3]
}

/** Returns no view if the output has no such sequence. */
function decodeEscapes(output: Buffer, lead: number, read: EscapeReader): readonly OutputView[] {
  if (!output.includes(lead)) return []
  const [bytes, positions] = [Buffer.alloc(output.length), new Uint32Array(output.length + 1)]
  let length = 0
  const append = (byte: number, position: number): void => {
    bytes[length] = byte
    positions[length] = position
    length += 1
  }
  for (let at = 0; at < output.length;) {
    const sequence = output[at] === lead ? read(output, at) : null
    if (sequence === null) append(output[at] ?? 0, at)
    else for (const byte of sequence[0]) append(byte, at)
    at += sequence?.[1] ?? 1
  }
  positions[length] = output.length
  return length === output.length ? [] : [{ bytes: bytes.subarray(0, length), positionOf: (at) => positions[at] ?? 0 }]
}

/**
 * Returns the output as it is, without the escapes of JSON strings, and without those of URLs. Encoders differ in the
 * characters that they escape, so a search for an encoded secret would miss most forms.
 */
export const listUnescapedViews = (output: Buffer): readonly OutputView[] => [
  { bytes: output, positionOf: (at) => at },
  ...decodeEscapes(output, BACKSLASH, readStringEscape),
  ...decodeEscapes(output, PERCENT, readUrlEscape),
]
