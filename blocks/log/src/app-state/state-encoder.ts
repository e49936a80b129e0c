// The walk over a value that writes the encoding of `state-text.ts`, and finds what the other encodings would lose.

import { isOpaqueState, plainClassOf, STORED_FORM, tagOf } from '@leastwise/base'
import { asBuffer, decodeUtf8, PIECE_LENGTH, TextWriter } from './large-text.ts'

/** The nesting limit. Every manager has to parse the value, and a parser needs stack space for each level. */
// Limit: nesting of a host's own event or state. Allowed: `MAX_NESTING_DEPTH` levels. Beyond it: `TypeError`.
export const MAX_NESTING_DEPTH = 500

/** A long string, or a copy of a long byte array. It is kept beside the text, which has a placeholder for it. */
export type LongValue = string | Uint8Array

/** No stored text has this placeholder. It cannot occur inside a string either, where JSON escapes the quotes. */
export const LONG_VALUE_PLACEHOLDER = '["long"]'
const MAX_SHORT_STRING_LENGTH = 64
const MAX_SHORT_BYTES_LENGTH = 4096

/** A type tag of `tagged-json.ts` is at most this many bytes longer than a tag of this encoding. */
const MAX_EXTRA_TAG_BYTES = 12

/**
 * The heap that each part of a state takes while the state is encoded or rebuilt, apart from its characters. V8 keeps an
 * object with many fields as a hash table.
 */
const HEAP_BYTES = { value: 28, record: 200, array: 240, otherObject: 480, fieldOfTable: 96 } as const
const MAX_FIELDS_WITHOUT_TABLE = 128
/** With one such character, V8 takes two bytes for each character of a string. */
const WIDE_CHARACTER = /[\u0100-\uffff]/

/** The length of an object that is still being encoded. */
const UNFINISHED = -1

const cannotStoreMessage = (what: string): string =>
  `${what} cannot be kept; give strings, numbers, lists and plain objects`

export class StateEncoder {
  isPlain = true
  flaw: string | null = null
  journalOnly: string | null = null
  /** How many more bytes the value needs as plain data, which repeats a shared object in each of its places. */
  extraPlainBytes = 0
  /** The heap that the value needs in addition to one byte for each character. */
  heapBytes = 0
  readonly longValues: LongValue[] = []
  readonly #similarLongValues: readonly LongValue[]
  readonly #numbersOfObjects = new Map<object, number>()
  /** The length of each object as plain data, by its number. */
  readonly #plainLengths: number[] = []
  /** The length of the text so far, with its long values. */
  #length = 0
  #pendingText = ''
  #writer: TextWriter | null = null

  /** @param similarLongValues - Those of an earlier encoding. Unchanged bytes are shared with it, and not copied. */
  constructor(similarLongValues: readonly LongValue[]) {
    this.#similarLongValues = similarLongValues
  }

  /** Returns the text. A large one lies outside the heap. */
  end(): string {
    if (this.#writer === null) return this.#pendingText
    this.#writer.put(this.#pendingText)
    return decodeUtf8(this.#writer.end())
  }

  encode(value: unknown, levelsLeft: number): void {
    this.heapBytes += HEAP_BYTES.value
    if (typeof value === 'string') this.#string(value)
    else if (typeof value === 'boolean' || value === null) this.#put(String(value))
    else if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'bigint') this.#put(`["bigint","${value}"]`)
    else if (typeof value === 'object') this.#objectOrReference(value, levelsLeft)
    else if (value === undefined) {
      this.flaw ??= cannotStoreMessage('undefined')
      this.#put('["undefined"]')
    } else throw new TypeError(cannotStoreMessage(typeof value))
  }

  #put(text: string): void {
    this.#length += text.length
    this.#pendingText += text
    if (this.#pendingText.length < PIECE_LENGTH) return
    this.#writer ??= new TextWriter()
    this.#writer.put(this.#pendingText)
    this.#pendingText = ''
  }

  /** Writes a detail that plain data would lose. */
  #putDetail(text: string): void {
    this.isPlain = false
    this.#put(text)
  }

  #putLong(value: LongValue): void {
    this.longValues.push(value)
    this.#length += value.length
    this.#put(LONG_VALUE_PLACEHOLDER)
  }

  #noteJournalOnly(what: string): void {
    this.journalOnly ??= cannotStoreMessage(what)
    this.isPlain = false
  }

  #string(value: string): void {
    if (value.length <= MAX_SHORT_STRING_LENGTH) this.#put(JSON.stringify(value))
    else {
      // A rebuilt state may have a second copy of the string.
      if (WIDE_CHARACTER.test(value)) this.heapBytes += 2 * value.length
      this.#putLong(value)
    }
  }

  #number(value: number): void {
    if (Object.is(value, -0)) this.#putDetail('-0')
    else if (Number.isFinite(value)) this.#put(String(value))
    else {
      this.flaw ??= `${value} cannot be kept; give a finite number`
      this.#put(`["number","${value}"]`)
    }
  }

  #bytes(value: Uint8Array): void {
    if (Buffer.isBuffer(value)) this.#putDetail('["buffer",')
    else this.#put('["bytes",')
    if (value.length <= MAX_SHORT_BYTES_LENGTH) this.#put(`"${asBuffer(value).toString('base64')}"`)
    else {
      const similar = this.#similarLongValues[this.longValues.length]
      const isUnchanged = typeof similar === 'object' && Buffer.compare(similar, value) === 0
      this.#putLong(isUnchanged ? similar : new Uint8Array(value))
    }
    this.#put(']')
  }

  #list(tag: string, items: Iterable<unknown>, levelsLeft: number): void {
    this.#put(`["${tag}"`)
    for (const item of items) {
      this.#put(',')
      this.encode(item, levelsLeft)
    }
    this.#put(']')
  }

  #map(map: ReadonlyMap<unknown, unknown>, levelsLeft: number): void {
    // Plain data has two brackets around each entry.
    this.extraPlainBytes += 2 * map.size
    this.#put('["map"')
    for (const [key, item] of map) {
      this.#put(',')
      this.encode(key, levelsLeft)
      this.#put(',')
      this.encode(item, levelsLeft)
    }
    this.#put(']')
  }

  #record(tag: string, value: object, levelsLeft: number): void {
    const keys = Object.keys(value)
    this.heapBytes += HEAP_BYTES.record
    if (keys.length > MAX_FIELDS_WITHOUT_TABLE) this.heapBytes += keys.length * HEAP_BYTES.fieldOfTable
    this.#put(`["${tag}"`)
    for (const key of keys) {
      const field = Object.getOwnPropertyDescriptor(value, key)
      if (field === undefined || !('value' in field)) throw new TypeError(cannotStoreMessage('a getter'))
      this.#put(`,${JSON.stringify(key)},`)
      if (field.value === undefined) this.#putDetail('["undefined"]')
      else this.encode(field.value, levelsLeft)
    }
    this.#put(']')
  }

  /** An object is encoded where it first occurs. Each later place refers to it by its number. */
  #objectOrReference(value: object, levelsLeft: number): void {
    const knownNumber = this.#numbersOfObjects.get(value)
    if (knownNumber !== undefined) {
      const plainLength = this.#plainLengths[knownNumber] ?? UNFINISHED
      if (plainLength === UNFINISHED) this.flaw ??= cannotStoreMessage('an object that contains itself')
      else this.extraPlainBytes += plainLength
      this.#putDetail(`["same",${knownNumber}]`)
      return
    }
    if (levelsLeft === 0)
      throw new TypeError(`a value with more than ${MAX_NESTING_DEPTH} levels cannot be kept; nest it less`)
    const number = this.#plainLengths.length
    this.#numbersOfObjects.set(value, number)
    this.#plainLengths.push(UNFINISHED)
    const plainStart = this.#length + this.extraPlainBytes
    this.#object(value, levelsLeft - 1)
    this.#plainLengths[number] = this.#length + this.extraPlainBytes - plainStart
  }

  #object(value: object, levelsLeft: number): void {
    const kind = plainClassOf(value)
    const prototype: unknown = Object.getPrototypeOf(value)
    // An opaque state is not plain data, but its method `STORED_FORM` returns plain data from which it can be rebuilt.
    if (isOpaqueState(value)) {
      this.#list('opaque', [value[STORED_FORM]()], levelsLeft)
      this.#noteJournalOnly('the state of secretCatalogue')
    } else if (kind === 'Object') this.#record('o', value, levelsLeft)
    else if (prototype === null) {
      this.isPlain = false
      this.#record('bare', value, levelsLeft)
    } else if (Array.isArray(value) && Array.isArray(prototype)) {
      // An array from another realm, such as a test runner's, also counts as an array.
      this.heapBytes += HEAP_BYTES.array
      this.#list('a', value, levelsLeft)
    } else this.#taggedObject(value, kind, levelsLeft)
  }

  #taggedObject(value: object, kind: string | null, levelsLeft: number): void {
    this.extraPlainBytes += MAX_EXTRA_TAG_BYTES
    this.heapBytes += kind === 'Date' ? HEAP_BYTES.array : HEAP_BYTES.otherObject
    if (kind === 'Set') this.#list('set', value as Set<unknown>, levelsLeft)
    else if (kind === 'Map') this.#map(value as Map<unknown, unknown>, levelsLeft)
    else if (kind === 'Date') {
      const time = (value as Date).getTime()
      if (Number.isNaN(time)) this.flaw ??= 'an invalid date cannot be kept'
      this.#put(`["date","${time}"]`)
    } else if (value instanceof Uint8Array) this.#bytes(value)
    else if (tagOf(value) === 'Uint32Array') {
      this.#list('u32', value as Uint32Array, levelsLeft)
      this.#noteJournalOnly('Uint32Array')
    } else {
      const className = (value as { readonly constructor?: { readonly name: string } }).constructor?.name
      throw new TypeError(cannotStoreMessage(className ?? 'this'))
    }
  }
}
