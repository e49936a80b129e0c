import { type Aead, sealFrame } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { FRAME_TYPE } from '../../../../blocks/log/src/files/frame.ts'
import { openProven } from '../../../../blocks/log/src/files/log-context.ts'
import { readSnapshot } from '../../../../blocks/log/src/files/snapshot-file.ts'
import { MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES, MAX_SNAPSHOT_BYTES } from '../../../../packages/raftlog/src/entry.ts'
import { FILE_KIND } from '../../../../packages/raftlog/src/format/file-header.ts'
import { encodeHardState } from '../../../../packages/raftlog/src/format/hard-state.ts'
import { craftedLog, type Frame, frame } from '../support/crafted-files.ts'
import { openOn, readAll, text, utf8 } from '../support/log-support.ts'

const refusal = (code: string, cause: string) => ({ code, message: expect.stringContaining(cause) as string })

describe('a segment whose frames are authentic', () => {
  const STATE = encodeHardState({ term: 1n, vote: null, commit: 0n })
  const state = (body: Uint8Array) => frame({ type: FRAME_TYPE.state, count: 0, index: 2n, body })
  const end = (changes: Partial<Frame> = {}) =>
    frame({ type: FRAME_TYPE.end, count: 0, index: 2n, body: new Uint8Array(0), ...changes })
  const second = (changes: Partial<Frame> = {}) => frame({ index: 2n, ...changes })
  const emptyEntries = (count: number) => second({ count, body: new Uint8Array(4 * count) })

  /** Opens a log that has a valid frame with entry 1, and then `frames`. */
  async function open(frames: readonly Frame[]) {
    const { disk, write } = await craftedLog()
    await write({}, [frame(), ...frames])
    return await openOn(disk)
  }

  it.each([
    ['a further entry of the same term', [second()], 2n],
    ['an empty entry', [emptyEntries(1)], 2n],
    ['the most entries that a frame may have', [emptyEntries(MAX_FRAME_ENTRIES)], BigInt(1 + MAX_FRAME_ENTRIES)],
    ['a hard state without entries', [state(STATE)], 1n],
    ['an end marker', [end()], 1n],
  ])('opens if it has %s', async (_, frames, lastIndex) => {
    expect((await open(frames)).lastIndex).toBe(lastIndex)
  })

  it.each([
    ['a length field of three bytes', [second({ body: new Uint8Array(3) })], 'fewer entries than it says'],
    ['an entry that lacks one byte', [second({ body: Uint8Array.of(0, 0, 0, 2, 1) })], 'longer than itself'],
    ['a byte after the last entry', [second({ body: new Uint8Array(5) })], 'trailing data after its last entry'],
    ['a hard state that lacks one byte', [state(STATE.subarray(0, -1))], 'holds no hard state'],
    ['an entry after the end marker', [end(), second()], 'after the end of its segment'],
    ['an end marker that counts an entry', [end({ count: 1 })], 'end of the segment, but has a body'],
    ['an end marker with a body', [end({ body: new Uint8Array(1) })], 'end of the segment, but has a body'],
    ['a frame without entries or a hard state', [emptyEntries(0)], 'impossible number of entries'],
    ['one entry too many in a frame', [emptyEntries(MAX_FRAME_ENTRIES + 1)], 'impossible number of entries'],
    ['a skipped index', [second({ index: 3n })], 'does not follow the one before'],
    ['a repeated index', [second({ index: 1n })], 'does not follow the one before'],
    ['a term that falls by one', [second({ term: 0n })], 'does not follow the one before'],
  ])('is refused if it has %s', async (_, frames, cause) => {
    await expect(open(frames)).rejects.toMatchObject(refusal('RECORD_MALFORMED', cause))
  })

  it.each([0, FRAME_TYPE.chunk, 6])('is refused if a frame has type %i', async (type) => {
    await expect(open([second({ type })])).rejects.toThrowCode('RECORD_UNSUPPORTED_VERSION')
  })

  it('is refused if a frame has another generation than the file', async () => {
    const openWith = async (life: number) => {
      const { disk, context, write } = await craftedLog()
      const { name, header } = await write({}, [])
      const { frames } = (await openProven(context, name, 'segment', 1n))!
      const { body, ...head } = frame()
      const place = { number: 0, previous: header.tag }
      const { parts } = sealFrame({ ...frames, life }, place, { ...head, bodyBytes: body.length }, body, context.suite)
      disk.put(name, new Uint8Array(Buffer.concat([disk.contents.get(name)!.bytes, ...parts])))
      return await openOn(disk)
    }
    expect(await readAll(await openWith(0))).toEqual(['1:1:a'])
    await expect(openWith(1)).rejects.toThrowCode('RECORD_NOT_AUTHENTIC')
  })
})

describe('a log whose headers are authentic', () => {
  /** Writes segment 1 with the entries 1 and 2 of term 1, and then an empty segment 2 that is chained to it. */
  async function twoSegments(index = 3n, term = 1n) {
    const log = await craftedLog()
    const first = await log.write({}, [frame(), frame({ index: 2n })])
    const base = await log.write({ sequence: 2n, index, term, previous: first.tag() }, [])
    return { ...log, first, base }
  }

  async function withSnapshotAt(index: bigint) {
    const log = await twoSegments()
    const header = { kind: FILE_KIND.snapshot, sequence: 2n, index, term: 1n, previous: log.base.header.tag }
    await log.write(header, [frame({ type: FRAME_TYPE.lastChunk, count: 0, index })])
    return log
  }

  it.each([3n, 2n])('opens if the segment after entry 2 begins at index %s', async (index) => {
    expect((await openOn((await twoSegments(index)).disk)).lastIndex).toBe(index - 1n)
  })

  it.each([
    ['skips an index', 4n, 1n],
    ['begins at the next index, but states another term for the entry before', 3n, 2n],
  ])('is refused if a segment %s', async (_, index, term) => {
    const { disk } = await twoSegments(index, term)
    await expect(openOn(disk)).rejects.toMatchObject(refusal('RECORD_NOT_AUTHENTIC', 'does not continue the previous'))
  })

  it('is refused if segment 1 is chained to an earlier segment', async () => {
    const { disk, write } = await craftedLog()
    await write({ previous: new Uint8Array(16).fill(1) }, [frame()])
    await expect(openOn(disk)).rejects.toMatchObject(
      refusal('RECORD_NOT_AUTHENTIC', 'refers to a missing earlier segment'),
    )
  })

  it('is refused if a segment other than the last one ends inside a frame', async () => {
    const { disk, first } = await twoSegments()
    disk.put(first.name, disk.contents.get(first.name)!.bytes.slice(0, -1))
    await expect(openOn(disk)).rejects.toThrowCode('RECORD_TRUNCATED')
  })

  it('is refused if the snapshot covers the first index of its base segment', async () => {
    expect((await openOn((await withSnapshotAt(2n)).disk)).lastIndex).toBe(2n)
    const { disk } = await withSnapshotAt(3n)
    await expect(openOn(disk)).rejects.toMatchObject(refusal('RECORD_NOT_AUTHENTIC', 'belongs to another history'))
  })

  it('says that all segments are gone if only the snapshot is left', async () => {
    const { disk, first, base } = await withSnapshotAt(2n)
    for (const { name } of [first, base]) disk.erase(name)
    await expect(openOn(disk)).rejects.toMatchObject(refusal('LOG_GAP', 'every segment after the snapshot is gone'))
  })
})

describe('a snapshot whose chunks are authentic', () => {
  const chunk = (changes: Partial<Frame> = {}) =>
    frame({ type: FRAME_TYPE.chunk, count: 0, body: utf8('a'), ...changes })
  const last = chunk({ type: FRAME_TYPE.lastChunk, count: 1, body: utf8('b') })

  async function read(frames: readonly Frame[], adapt = (key: Aead) => key) {
    const { context, write } = await craftedLog()
    await write({ kind: FILE_KIND.snapshot, term: 1n }, frames)
    const fileKey: typeof context.keys.fileKey = async (id, at) => adapt(await context.keys.fileKey(id, at))
    return await readSnapshot({ ...context, keys: { ...context.keys, fileKey } }, 1n)
  }

  it.each([
    ['the type of entries', { type: FRAME_TYPE.entries }],
    ['another number', { count: 1 }],
    ['another index than the header', { index: 2n }],
    ['another term than the header', { term: 2n }],
  ])('is refused if a chunk has %s', async (_, changes) => {
    expect(text((await read([chunk(), last])).data)).toBe('ab')
    await expect(read([chunk(changes), last])).rejects.toThrowCode('RECORD_MALFORMED')
  })

  it('is refused at the first byte above the largest size', async () => {
    // To need no gigabyte, each empty chunk decrypts to the same large array.
    const large = new Uint8Array(MAX_ENTRY_BYTES)
    const inflating = (key: Aead): Aead => ({
      ...key,
      open: (...sealed) => {
        const plain = key.open(...sealed)
        return plain?.length === 0 ? large : plain
      },
    })
    const length = MAX_SNAPSHOT_BYTES / large.length
    const largest = Array.from({ length }, (_, count) => chunk({ count, body: new Uint8Array(0) }))
    // The last chunk is left out, so a reader that accepts the size fails only at the end of the file.
    await expect(read(largest, inflating)).rejects.toThrowCode('RECORD_TRUNCATED')
    await expect(read([...largest, chunk({ count: length })], inflating)).rejects.toThrowCode('RECORD_MALFORMED')
  })
})
