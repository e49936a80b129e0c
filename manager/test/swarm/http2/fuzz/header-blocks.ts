import type { Dice } from '../../../../../test/support/dice.ts'
import { STATIC_FIELDS } from '../../../../packages/swarm/src/node/http2/hpack-field.ts'

export const MAX_LIST_BYTES = 16_384
export const TABLE_BYTES = 4096

type Pair = readonly [name: string, value: string]

/** A valid header block, and the list that it stands for; null if the list is over the limit. */
export interface HeaderBlock {
  readonly bytes: Buffer
  readonly fields: readonly Pair[] | null
}

/** The bytes of one field, and its effect on the table. `apply` gives null if the table lacks the entry it names. */
interface Instruction {
  /** A character for each byte. */
  readonly bytes: string
  readonly apply: () => Pair | null
}

interface Series {
  readonly isTrailer: boolean
  /** Fields of the first block, fields of each block, and fields that fill `repeatedBytes` of each block. */
  readonly once: readonly Instruction[]
  readonly each: readonly Instruction[]
  readonly repeated: () => readonly Instruction[]
  readonly repeatedBytes: number
  /** The size of the table. */
  readonly limit: number
}

/** The index of the newest entry of the table. */
const NEWEST = STATIC_FIELDS.length

const sizeOf = ([name, value]: Pair): number => name.length + value.length + 32

/** RFC 7541 section 5.1. */
function integer(value: number, mask: number, head: number): string {
  if (value < mask) return String.fromCharCode(head | value)
  const bytes = [head | mask]
  let left = value - mask
  for (; left >= 128; left >>>= 7) bytes.push(128 | (left & 127))
  return String.fromCharCode(...bytes, left)
}

/** The characters with the shortest Huffman codes, which are the numbers 0 to 9 in five bits. */
const SHORTEST = '012aceiost'

function huffman(text: string): string {
  const coded: number[] = []
  let [pending, bits] = [0, 0]
  for (const character of text) {
    pending = (pending << 5) | SHORTEST.indexOf(character)
    bits += 5
    if (bits < 8) continue
    bits -= 8
    coded.push(pending >> bits)
  }
  // Ones fill the last byte.
  if (bits > 0) coded.push(((pending + 1) << (8 - bits)) - 1)
  return Buffer.from(coded).toString('latin1')
}

const NAMES = ['te', 'cookie', 'set-cookie', 'content-length', 'connection', '__proto__', ':path', ':other', 'Upper']
const VALUES = ['trailers', '0', '5', '-1', '1e9', ' ', 'a\r\nb']

/** Generates the header blocks of one connection, and keeps the table as its reader must. */
export class HeaderBlocks {
  readonly all: HeaderBlock[] = []
  readonly #dice: Dice
  /** The newest entry is the first. */
  readonly #table: Pair[] = []
  #tableBytes = 0
  #limit = TABLE_BYTES

  constructor(dice: Dice) {
    this.#dice = dice
  }

  /** Gives a generator of the shortest valid block. */
  plain(): () => Buffer {
    return this.#series({
      isTrailer: false,
      once: [],
      each: [],
      repeated: () => [],
      repeatedBytes: 0,
      limit: this.#limit,
    })
  }

  /** Gives a generator of like blocks: some fields, of which the last repeat for up to `maxBytes`. */
  mixed(isTrailer: boolean, maxBytes: number): () => Buffer {
    const dice = this.#dice
    const some = (): Instruction[] => Array.from({ length: dice.below(3) }, () => this.#instruction())
    const [once, each, repeated] = [some(), some(), some()]
    return this.#series({
      ...{ isTrailer, once, each, repeatedBytes: dice.size(maxBytes) },
      repeated: dice.oneIn(8) ? () => [this.#newName()] : () => repeated,
      limit: dice.oneIn(8) ? dice.size(TABLE_BYTES) : TABLE_BYTES,
    })
  }

  /** Gives a generator of the blocks that expand most: one entry of the table, and short references to it. */
  compressed(): () => Buffer {
    const dice = this.#dice
    const total = TABLE_BYTES - 32 - dice.size(TABLE_BYTES - 33)
    const nameLength = dice.pick([1, Math.ceil(total / 2), total])
    const entry = this.#literal('n'.repeat(nameLength), 'v'.repeat(total - nameLength), 0x40)
    const head = dice.pick([0x80, 0x40, 0x40, 0x10, 0])
    const repeated = [head === 0x80 ? this.#indexed(NEWEST) : this.#literal(NEWEST, '', head)]
    return this.#series({
      ...{ isTrailer: false, once: [entry], each: [], repeated: () => repeated, limit: TABLE_BYTES },
      repeatedBytes: dice.oneIn(2) ? 60_000 : dice.size(60_000),
    })
  }

  #series({ isTrailer, once, each, repeated, repeatedBytes, limit }: Series): () => Buffer {
    // POST, https and the path `/`.
    const start = isTrailer ? [] : [3, 7, 4].map((index) => this.#indexed(index))
    let isFirst = true
    return () => {
      let block = limit === this.#limit ? '' : integer(limit, 0x1f, 0x20)
      this.#limit = limit
      this.#evict()
      const fields: Pair[] = []
      let [listBytes, blockBytes] = [0, 0]
      const add = ({ bytes, apply }: Instruction): void => {
        blockBytes += bytes.length
        const field = apply()
        if (field === null) return
        block += bytes
        listBytes += sizeOf(field)
        if (listBytes <= MAX_LIST_BYTES) fields.push(field)
      }
      for (const instruction of [...start, ...(isFirst ? once : []), ...each]) add(instruction)
      isFirst = false
      const end = blockBytes + repeatedBytes
      for (let more = repeated(); more.length > 0 && blockBytes < end; more = repeated()) more.forEach(add)
      const bytes = Buffer.from(block, 'latin1')
      this.all.push({ bytes, fields: listBytes <= MAX_LIST_BYTES ? fields : null })
      return bytes
    }
  }

  #instruction(): Instruction {
    const dice = this.#dice
    const index = NEWEST + (dice.oneIn(4) ? dice.size(127) : 0)
    const known = dice.oneIn(4) ? 1 + dice.below(NEWEST - 1) : index
    if (dice.oneIn(5)) return this.#indexed(known)
    const value = dice.oneIn(2) ? '' : this.#string(VALUES)
    return this.#literal(dice.oneIn(2) ? known : this.#string(NAMES), value, dice.pick([0x40, 0x40, 0x10, 0]))
  }

  /** Mostly a name that the server has not seen. Some are digits, which an object stores as an array index. */
  #newName(): Instruction {
    return this.#literal(this.#dice.size(50_000).toString(this.#dice.pick([10, 36])), '', 0)
  }

  #string(special: readonly string[]): string {
    const dice = this.#dice
    if (dice.oneIn(8)) return dice.pick(special)
    const length = dice.size(dice.oneIn(8) ? 2 * TABLE_BYTES : TABLE_BYTES - 32)
    if (dice.oneIn(16)) return dice.bytes(length).toString('latin1')
    return ''.padEnd(length, dice.pick(['a', 'test', SHORTEST, 'x-y', 'a \t']))
  }

  #entry(index: number): Pair | null {
    const field = STATIC_FIELDS[index]
    return field === undefined ? (this.#table[index - NEWEST] ?? null) : [field.name, field.value]
  }

  #indexed(index: number): Instruction {
    return { bytes: integer(index, 0x7f, 0x80), apply: () => this.#entry(index) }
  }

  /** @param head - 0x40 adds the field to the table, 0x10 marks it as sensitive. */
  #literal(name: string | number, value: string, head: number): Instruction {
    const index = integer(typeof name === 'number' ? name : 0, head === 0x40 ? 0x3f : 0x0f, head)
    const strings = (typeof name === 'number' ? [value] : [name, value]).map((text) => {
      const isCoded = /^[012aceiost]*$/.test(text) && this.#dice.oneIn(2)
      const bytes = isCoded ? huffman(text) : text
      return integer(bytes.length, 0x7f, isCoded ? 0x80 : 0) + bytes
    })
    const apply = (): Pair | null => {
      const named = typeof name === 'number' ? this.#entry(name)?.[0] : name
      if (named === undefined) return null
      const field: Pair = [named, value]
      if (head !== 0x40) return field
      this.#table.unshift(field)
      this.#tableBytes += sizeOf(field)
      this.#evict()
      return field
    }
    return { bytes: index + strings.join(''), apply }
  }

  #evict(): void {
    while (this.#tableBytes > this.#limit) this.#tableBytes -= sizeOf(this.#table.pop()!)
  }
}
