import { encodeElement } from '../../packages/identity/src/der/writer.ts'
import type { Dice } from '../support/dice.ts'

/** What a mutation draws from. */
export interface Material {
  readonly dice: Dice
  readonly corpus: readonly Buffer[]
  readonly words: readonly Buffer[]
  readonly maxBytes: number
}

const NOTHING = Buffer.alloc(0)
const EDGE_BYTES = [0x00, 0x01, 0x0a, 0x20, 0x22, 0x5c, 0x7f, 0x80, 0x81, 0xc0, 0xed, 0xff]
const JSON_VALUE = /"(?:[^"\\]|\\.)*"|-?\d+|true|false|null|\[[^[\]]*\]|\{[^{}]*\}/y
const OTHER_VALUES = ['null', 'true', '0', '-1', '1.5', '1e999', '""', '"1"', '[]', '[null]', '{}', '{"toString":1}']

/** Returns the bytes to insert at a position, and the number of bytes that they replace. */
type Edit = (rest: Buffer, material: Material) => readonly [Uint8Array, number]

const spanOf = (dice: Dice): number => 1 + dice.below(4 ** dice.below(5))
const insertOrReplace = (bytes: Buffer, dice: Dice): [Buffer, number] => [bytes, dice.oneIn(2) ? 0 : bytes.length]

const EDITS: readonly Edit[] = [
  ([byte = 0], { dice }) => [Buffer.of(byte ^ (1 << dice.below(8))), 1],
  ([byte = 0], { dice }) => [Buffer.of(byte + dice.pick([-2, -1, 1, 2])), 1],
  (_, { dice }) => insertOrReplace(dice.bytes(1), dice),
  (_, { dice }) => insertOrReplace(Buffer.alloc(dice.pick([1, 1, 2, 4, 8]), dice.pick(EDGE_BYTES)), dice),
  (_, { dice, words }) => insertOrReplace(dice.pick(words), dice),
  (rest, { dice }) => [NOTHING, dice.oneIn(8) ? rest.length : spanOf(dice)],
  // A part of another input, or its end.
  (rest, { dice, corpus }) => {
    const other = dice.pick(corpus)
    const tail = other.subarray(dice.below(other.length))
    return dice.oneIn(3) ? [tail, rest.length] : insertOrReplace(tail.subarray(0, spanOf(dice)), dice)
  },
  // A long repetition finds costs that grow faster than the input.
  (rest, { dice, words, maxBytes }) => {
    const unit = dice.oneIn(2) && rest.length > 0 ? rest.subarray(0, spanOf(dice)) : dice.pick(words)
    const times = 1 + dice.below(dice.oneIn(30) ? maxBytes / unit.length : 8)
    return [Buffer.alloc(unit.length * times, unit), 0]
  },
  // The next value of JSON gets another type.
  (rest, { dice }) => {
    const text = rest.toString('latin1', 0, 4096)
    const at = (JSON_VALUE.lastIndex = text.indexOf(':') + 1)
    const replaced = at + (JSON_VALUE.exec(text)?.[0].length ?? 0)
    return [Buffer.from(text.slice(0, at) + dice.pick(OTHER_VALUES), 'latin1'), replaced]
  },
]

export function mutateBytes(input: Buffer, material: Material): Buffer {
  const { dice, maxBytes } = material
  let bytes = input
  for (let edits = dice.pick([1, 1, 2, 4]); edits > 0; edits -= 1) {
    const at = dice.below(bytes.length + 1)
    const [inserted, replaced] = dice.pick(EDITS)(bytes.subarray(at), material)
    bytes = Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(at + replaced)]).subarray(0, maxBytes)
  }
  return bytes
}

/** Splits DER into its elements, up to the first one that does not fit. */
export function splitDer(der: Buffer): readonly { readonly whole: Buffer; readonly content: Buffer }[] {
  const elements = []
  for (let at = 0; at + 2 <= der.length;) {
    const first = der[at + 1]!
    const width = first > 0x80 ? first - 0x80 : 0
    const start = at + 2 + width
    if (width > 2 || start > der.length) break
    const end = start + (width === 0 ? first : der.readUIntBE(at + 2, width))
    if (end > der.length) break
    elements.push({ whole: der.subarray(at, end), content: der.subarray(start, end) })
    at = end
  }
  return elements
}

const TAGS = [
  1, 2, 3, 4, 5, 6, 12, 19, 20, 22, 23, 24, 30, 48, 49, 128, 129, 130, 134, 135, 136, 160, 161, 163, 164, 165,
]

/** Each element at any depth, with a function that returns the whole DER with other bytes in its place. */
interface Spot {
  readonly whole: Buffer
  readonly content: Buffer
  readonly replace: (bytes: Uint8Array) => Uint8Array
}

function spotsOf(der: Buffer, wrap: Spot['replace'] = (bytes) => bytes, depth = 0): Spot[] {
  return splitDer(der).flatMap(({ whole, content }) => {
    const [tag, at] = [whole[0]!, whole.byteOffset - der.byteOffset]
    const replace: Spot['replace'] = (bytes) =>
      wrap(Buffer.concat([der.subarray(0, at), bytes, der.subarray(at + whole.length)]))
    // The value of an extension is DER inside an octet string.
    const isNested = depth < 12 && ((tag & 0x20) !== 0 || tag === 4)
    const inner = isNested ? spotsOf(content, (bytes) => replace(encodeElement(tag, bytes)), depth + 1) : []
    return [{ whole, content, replace }, ...inner]
  })
}

export function mutateDer(input: Buffer, material: Material): Buffer {
  const { dice, corpus, maxBytes } = material
  const spots = spotsOf(input)
  if (spots.length === 0) return mutateBytes(input, material)
  const { whole, content, replace } = dice.pick(spots)
  const borrow = (): Buffer =>
    dice.pick([{ whole }, ...spotsOf(dice.pick(corpus)).filter((spot) => spot.whole[0] === whole[0])]).whole
  const edit = (): Uint8Array => encodeElement(whole[0]!, mutateBytes(content, material))
  const change = dice.pick([
    () => NOTHING,
    () => encodeElement(dice.pick(TAGS), content),
    () => Buffer.concat([whole, dice.oneIn(2) ? whole : borrow()]),
    borrow,
    edit,
    edit,
    edit,
  ])
  return Buffer.from(replace(change()).subarray(0, maxBytes))
}
