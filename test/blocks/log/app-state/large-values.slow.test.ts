import * as fc from 'fast-check'
import { RaftLogError } from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { HeapUse } from '../../../../blocks/log/src/app-state/heap-use.ts'
import { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { decodeUtf8, PIECE_LENGTH } from '../../../../blocks/log/src/app-state/large-text.ts'
import {
  decodePlainData,
  encodeLargePlainData,
  encodePlainData,
} from '../../../../blocks/log/src/app-state/plain-data.ts'
import { copyEvents } from '../../../../blocks/log/src/app-state/records.ts'
import {
  copyOfState,
  decodeState,
  encodeState,
  exactTextOf,
  hasEncoding,
} from '../../../../blocks/log/src/app-state/state-text.ts'
import { measureTagged } from '../../../../blocks/log/src/app-state/tagged-pieces.ts'
import '../../../support/seeded-laws.ts'
import { ownState, push } from '../support/app-state-support.ts'

const MIB = 2 ** 20

describe('a large value', () => {
  const large = fc.constantFrom<unknown>(
    `${'"'.repeat(PIECE_LENGTH - 1)}😀\ud800é`,
    'x'.repeat(PIECE_LENGTH / 3),
    Uint8Array.from({ length: PIECE_LENGTH + 1 }, (_, at) => at),
    Array.from({ length: 9000 }, (_, at) => ({ at })),
  )
  const values = [large, fc.constantFrom<unknown>(null, true, -1.5, 7n, new Date(0), '')]
  const key = fc.constantFrom('a', '1', '$map', '__proto__', '"')
  const value = fc.anything({ values, key, maxDepth: 2, maxKeys: 3, withMap: true, withSet: true })

  it('has the same bytes in pieces as in one text, and at least its measured size', async () => {
    await fc.assert(
      fc.property(value, (one) => {
        const whole = encodePlainData({ one, absent: undefined })
        expect(Buffer.compare(encodeLargePlainData({ one, absent: undefined }), whole)).toBe(0)
        expect(measureTagged({ one, absent: undefined }, Number.POSITIVE_INFINITY)).toBeLessThanOrEqual(whole.length)
      }),
      { numRuns: 60 },
    )
  })

  it('has an exact text of the measured size, which gives it back', async () => {
    await fc.assert(
      fc.property(value, (one) => {
        const encoded = encodeState(one)
        const text = exactTextOf(encoded)
        expect(Buffer.byteLength(text)).toBe(encoded.exactBytes)
        expect(hasEncoding(decodeState(text), encoded)).toBe(true)
        expect(hasEncoding(copyOfState(encoded), encoded)).toBe(true)
      }),
      { numRuns: 30 },
    )
  })

  it.each([Uint8Array, Buffer])('shares no bytes with its encoding or its copy', (kind) => {
    const bytes = kind === Buffer ? Buffer.alloc(5000) : new Uint8Array(5000)
    const encoded = encodeState(bytes)
    const copy = copyOfState(encoded) as Uint8Array
    expect(copy).toStrictEqual(bytes)
    copy.fill(1)
    expect(hasEncoding(bytes, encoded)).toBe(true)
    bytes.fill(2)
    expect(hasEncoding(bytes, encoded)).toBe(false)
  })

  it.each(['a', 'é', '€😀', '\ufeff'])('of %j is decoded from UTF-8 unchanged', (characters) => {
    const text = characters.repeat(MIB)
    expect(decodeUtf8(Buffer.from(text)) === text).toBe(true)
    expect(() => decodeUtf8(Buffer.concat([Buffer.from(text), Uint8Array.of(0xff)]))).toThrow('not valid')
  })

  it.each([',1 ]', ',1] ', ',1E3]', ',{"$big":"01"}]'])(
    'is refused with the end %j, which is not its valid form',
    (end) => {
      const start = `["${'x'.repeat(9 * MIB)}"`
      expect(decodePlainData(Buffer.from(`${start},1]`), RaftLogError)).toHaveLength(2)
      expect(() => decodePlainData(Buffer.from(start + end), RaftLogError)).toThrowCode('JOURNAL_UNREADABLE')
    },
  )
})

describe('events that are too large for one entry', () => {
  const template = { text: 'x'.repeat(20_000) }

  it.each<[string, () => unknown]>([
    ['bytes', () => new Uint8Array(13 * MIB)],
    ['a string', () => 'x'.repeat(17 * MIB)],
    ['rows that share a template', () => Array.from({ length: 20_000 }, () => ({ template }))],
    ['a map', () => new Map(Array.from({ length: 1000 }, (_, at) => [at, new Set([template])]))],
    ['a sparse array', () => new Array<never>(2 ** 31)],
  ])('are refused before they are encoded: %s', (_, create) => {
    const event = { content: create() }
    using stringify = vi.spyOn(JSON, 'stringify')
    expect(() => copyEvents('append', [event])).toThrowCode('ENTRY_TOO_LARGE')
    expect(stringify).not.toHaveBeenCalled()
  })

  it('count together, and with their escaped characters', () => {
    expect(copyEvents('commit', new Array<object>(800).fill(template))).toHaveLength(800)
    expect(() => copyEvents('commit', new Array<object>(900).fill(template))).toThrowCode('ENTRY_TOO_LARGE')
    expect(() => copyEvents('append', ['\0'.repeat(3 * MIB)])).toThrowCode('ENTRY_TOO_LARGE')
  })
})

describe('a state beside others that fill the heap', () => {
  function fillHeap(): HeapUse {
    const other = new HeapUse(false)
    other.measure(StateHistory.EMPTY, { ...encodeState(null), heapBytes: 2 ** 50 })
    onTestFinished(() => other.close())
    return other
  }
  const evolve = (notes: string[], length: number): unknown[] =>
    length === 0 ? notes.slice(1) : push(notes, 'x'.repeat(length))

  it('may shrink, and grows again once the others are closed', () => {
    const own = ownState({ initial: [], evolve })
    const { after } = own.accept('append', StateHistory.EMPTY, [100, 3 * MIB], 2 ** 28)
    const other = fillHeap()
    expect(() => own.accept('append', after, [1], 2 ** 28)).toThrowCode('STATE_TOO_LARGE')
    const shrunk = own.accept('append', after, [0], 2 ** 28)
    expect(shrunk.value).toHaveLength(1)
    other.close()
    expect(own.accept('append', shrunk.after, [MIB], 2 ** 28).value).toHaveLength(2)
  })

  it('grows while it is small', () => {
    fillHeap()
    expect(ownState({ initial: [], evolve }).accept('append', StateHistory.EMPTY, [MIB], 2 ** 28).value).toHaveLength(1)
  })

  it('is folded while many stored events are read, unless evolve fails', () => {
    fillHeap()
    const history = StateHistory.EMPTY.after({ type: 'host-recorded', event: 'x'.repeat(MIB) })
    ownState({ initial: [], evolve: () => undefined }).foldIfHeapIsShort(history)
    expect(history.checkpoint).toBeNull()
    ownState({ initial: 0, evolve: (count: number) => count + 1 }).foldIfHeapIsShort(history)
    expect(history.checkpoint?.copy()).toBe(1)
  })
})
