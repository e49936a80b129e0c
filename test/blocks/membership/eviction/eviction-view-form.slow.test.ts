import { systemDigest } from 'leastwise/identity/node'
import { type ClusterId, decodeEvictionView, encodeEvictionView, noEvictions } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { MAX_EVICTION_VIEW_BYTES } from '../../../../blocks/membership/src/eviction/view-codec.ts'
import { testClusterId } from '../../../support/test-authority.ts'

const clusterId = testClusterId(1)
const HEADER = encodeEvictionView(noEvictions, clusterId, systemDigest).subarray(0, -32)

/** Decodes these bytes with a correct checksum behind them. */
function decode(...pieces: readonly Uint8Array[]) {
  const body = Buffer.concat(pieces)
  return decodeEvictionView(Buffer.concat([body, systemDigest.sha256(body)]), clusterId, systemDigest)
}

/** Encodes a bucket. `keyAt` returns the two words of each entry's key. */
function bucket(number: number, count = 1, keyAt = (index: number): readonly number[] => [index, 0]): Uint8Array {
  const data = new DataView(new ArrayBuffer(6 + 12 * count))
  data.setUint16(0, number)
  data.setUint32(2, count)
  for (let index = 0; index < count; index += 1) {
    const key = keyAt(index)
    data.setUint32(6 + 12 * index, key[0]!)
    data.setUint32(10 + 12 * index, key[1]!)
  }
  return new Uint8Array(data.buffer)
}

const withKeys = (...keys: readonly (readonly number[])[]) => bucket(7, keys.length, (index) => keys[index]!)
const malformed = (words: string): unknown =>
  expect.objectContaining({ code: 'EVICTION_FILE_MALFORMED', message: expect.stringContaining(words) as unknown })

describe('a stored eviction view with a correct checksum', () => {
  it.each([
    ['no bucket', [], 0],
    ['the first, the second and the last bucket', [bucket(0), bucket(1), bucket(4095)], 3],
    ['ascending keys', [withKeys([1, 1], [1, 2], [2, 0])], 3],
  ])('is accepted with %s', (_, buckets, size) => {
    expect(decode(HEADER, ...buckets).set.size).toBe(size)
  })

  it.each([
    ['a repeated bucket', [bucket(7), bucket(7)], 'not in order'],
    ['buckets in descending order', [bucket(7), bucket(6)], 'not in order'],
    ['a bucket after the last one', [bucket(4096)], 'not in order'],
    ['an empty bucket', [bucket(7, 0)], 'not in order'],
    ['a repeated key', [withKeys([1, 1], [1, 1])], 'not in order'],
    ['keys that descend in their first word', [withKeys([2, 1], [1, 2])], 'not in order'],
    ['keys that descend in their second word', [withKeys([1, 2], [1, 1])], 'not in order'],
    ['five stray bytes behind its last bucket', [bucket(7), new Uint8Array(5)], 'are cut off'],
    ['the last byte of an entry missing', [bucket(7).subarray(0, -1)], 'are cut off'],
  ])('is refused with %s', (_, buckets, words) => {
    expect(() => decode(HEADER, ...buckets)).toThrow(malformed(words))
  })

  it('is refused with the last byte of its expiry missing', () => {
    expect(() => decode(HEADER.subarray(0, -1))).toThrow(malformed('truncated'))
  })

  it('may have the maximum size, and not one byte more', () => {
    const count = (MAX_EVICTION_VIEW_BYTES - HEADER.length - 2 * 6 - 32) / 12
    const largest = [HEADER, bucket(0), bucket(1, count - 1)]
    expect(decode(...largest).set.size).toBe(count)
    expect(() => decode(...largest, Uint8Array.of(0))).toThrow(malformed('exceed the size limit'))
  })
})

describe('encodeEvictionView', () => {
  it('refuses a malformed cluster id', () => {
    expect(() => encodeEvictionView(noEvictions, clusterId.slice(1) as ClusterId, systemDigest)).toThrow(
      /clusterId must be a cluster id/,
    )
  })
})
