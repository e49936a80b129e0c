import type { CipherSuite } from '@leastwise/raftlog/ports.ts'

const CHECKSUM_BYTES = 4

/**
 * Returns how the CRC-32 changes if one bit of the byte `at` is flipped, for each of the eight bits. `bytes` must be
 * all zeros, and `zero` is their checksum. CRC-32 is linear, so the changes for several bits combine with XOR.
 */
function effects(bytes: Uint8Array<ArrayBuffer>, at: number, zero: number, suite: CipherSuite): readonly number[] {
  const all = Array.from({ length: 8 }, (_, bit) => {
    bytes[at] = 1 << bit
    return (suite.crc32(bytes) ^ zero) >>> 0
  })
  bytes[at] = 0
  return all
}

/**
 * Yields every change of one byte that makes the CRC-32 at the end of `damaged` correct. The results are only
 * candidates: the caller must authenticate them with a key.
 */
export function* oneByteChanges(
  damaged: Uint8Array,
  suite: CipherSuite,
): Generator<Uint8Array<ArrayBuffer>, void, void> {
  const length = damaged.length - CHECKSUM_BYTES
  if (length <= 0) return
  const view = new DataView(damaged.buffer, damaged.byteOffset, damaged.byteLength)
  const computed = suite.crc32(damaged.subarray(0, length))
  const wanted = (computed ^ view.getUint32(length)) >>> 0
  if (wanted === 0) return
  // The wrong byte may be in the checksum itself.
  const checked = new Uint8Array(damaged)
  new DataView(checked.buffer).setUint32(length, computed)
  yield checked
  const blank = new Uint8Array(length)
  const zero = suite.crc32(blank)
  for (let at = 0; at < length; at += 1) {
    const bits = effects(blank, at, zero, suite)
    for (let change = 1; change < 256; change += 1) {
      const effect = bits.reduce((sum, one, bit) => ((change >> bit) & 1 ? sum ^ one : sum), 0)
      if (effect >>> 0 !== wanted) continue
      const mended = new Uint8Array(damaged)
      mended[at] = (mended[at] ?? 0) ^ change
      yield mended
    }
  }
}
