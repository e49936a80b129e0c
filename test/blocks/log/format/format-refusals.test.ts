import { nodeCipherSuite as suite } from 'leastwise/raftlog/node'
import { sealFrame } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import {
  decodeFrameHead,
  FRAME_TYPE,
  MAX_BODY_BYTES,
  nonceKeyOf,
  openFrame,
} from '../../../../blocks/log/src/files/frame.ts'
import { mayStandIn } from '../../../../blocks/log/src/files/torn-tail.ts'
import { MAX_INDEX } from '../../../../packages/raftlog/src/entry.ts'
import {
  decodeHeader,
  encodeHeader,
  FILE_KIND,
  type FileHeader,
} from '../../../../packages/raftlog/src/format/file-header.ts'
import { decodeHardState, encodeHardState } from '../../../../packages/raftlog/src/format/hard-state.ts'
import { encodeFrameHead } from '../support/frame-head.ts'

const key = suite.aead(new Uint8Array(32).fill(1))
const previous = new Uint8Array(16)
const HEAD = { type: FRAME_TYPE.entries, life: 0, count: 1, bodyBytes: 20, index: 1n, term: 1n }
const HEADER: FileHeader = {
  kind: FILE_KIND.segment,
  sequence: 1n,
  index: 1n,
  term: 0n,
  keyId: new Uint8Array(16),
  salt: new Uint8Array(32).fill(2),
  previous,
  over: null,
  clusterId: 'cluster-1',
  logId: 'node-1',
}

/** Changes one byte, and corrects the checksum in the last four bytes. */
function withByte(bytes: Uint8Array, at: number, value: number): Uint8Array {
  const changed = Buffer.from(bytes)
  changed[at] = value
  changed.writeUInt32BE(suite.crc32(changed.subarray(0, -4)), changed.length - 4)
  return changed
}

describe('a file header with a correct checksum', () => {
  const { bytes } = encodeHeader(HEADER, key, suite)

  it.each([
    ['another magic number', 0, 0x4d, 'RECORD_MALFORMED'],
    ['version 0', 4, 0, 'RECORD_UNSUPPORTED_VERSION'],
    ['kind 0', 5, 0, 'RECORD_MALFORMED'],
    ['kind 4', 5, 4, 'RECORD_MALFORMED'],
    ['a space in its cluster id', 97, 0x20, 'RECORD_MALFORMED'],
  ])('is refused if it has %s', (_, at, value, code) => {
    expect(decodeHeader(withByte(bytes, at, bytes[at]!), 'file', suite)).toMatchObject(HEADER)
    expect(() => decodeHeader(withByte(bytes, at, value), 'file', suite)).toThrowCode(code)
  })

  it('is read if it has version 1', () => {
    expect(decodeHeader(withByte(bytes, 4, 1), 'file', suite)).toMatchObject({ ...HEADER, isCounted: true })
  })
})

describe('a frame head with a correct checksum', () => {
  it('is refused if it has another magic number', () => {
    const bytes = encodeFrameHead(HEAD, previous, suite)
    expect(decodeFrameHead(withByte(bytes, 3, bytes[3]!), suite)).toEqual(HEAD)
    expect(decodeFrameHead(withByte(bytes, 3, 0), suite)).toBeNull()
  })

  it('may state the largest body, but not one byte more', () => {
    const stating = (bodyBytes: number) =>
      decodeFrameHead(encodeFrameHead({ ...HEAD, bodyBytes }, previous, suite), suite)
    expect(stating(MAX_BODY_BYTES)?.bodyBytes).toBe(MAX_BODY_BYTES)
    expect(stating(MAX_BODY_BYTES + 1)).toBeNull()
  })

  it('may stand in a reused file only with the generation of that file or of the older one', () => {
    const header = decodeHeader(encodeHeader({ ...HEADER, over: 7 }, key, suite).bytes, 'file', suite)
    const generations = [0x020202, 7, 0, 8]
    expect(generations.filter((life) => mayStandIn(header, { ...HEAD, life }))).toEqual([0x020202, 7])
  })
})

describe('openFrame', () => {
  it('refuses a frame whose nonce and tag share a byte, although both are authentic', () => {
    const context = { key, headerHash: new Uint8Array(32), life: 0, nonceKey: nonceKeyOf(key) }
    const place = { number: 0, previous }
    const emptyFrame = (index: bigint) =>
      Buffer.concat(sealFrame(context, place, { ...HEAD, index }, new Uint8Array(0), suite).parts)
    // In one of 256 frames, the last byte of the nonce equals the first byte of the tag.
    const tagAt = 52
    let frame = emptyFrame(1n)
    for (let index = 2n; frame[tagAt - 1] !== frame[tagAt]; index += 1n) frame = emptyFrame(index)
    expect(openFrame(context, place, frame)).toHaveLength(0)
    expect(openFrame(context, place, Buffer.concat([frame.subarray(0, tagAt), frame.subarray(tagAt + 1)]))).toBeNull()
  })
})

describe('a stored hard state', () => {
  it.each(['term', 'commit'])('may have the largest index as its %s, but not one more', (field) => {
    const having = (value: bigint) => ({ term: 1n, vote: null, commit: 1n, [field]: value })
    expect(decodeHardState(encodeHardState(having(MAX_INDEX)))).toEqual(having(MAX_INDEX))
    expect(decodeHardState(encodeHardState(having(MAX_INDEX + 1n)))).toBeNull()
  })
})
