const BLOCK = 64
const rotate = (word: number, by: number): number => (word << by) | (word >>> (32 - by))

/**
 * Computes SHA-1 (RFC 3174). SHA-1 is not collision-resistant, so no security depends on it here. It is used only for
 * key identifiers that have to match those of other software.
 *
 * The digest of Web Crypto waits for another thread. Under a manual clock, time would then pass during a root rotation.
 */
export function sha1(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const padded = new Uint8Array(Math.ceil((bytes.length + 9) / BLOCK) * BLOCK)
  padded.set(bytes)
  padded[bytes.length] = 0x80
  const view = new DataView(padded.buffer)
  view.setBigUint64(padded.length - 8, BigInt(bytes.length) * 8n)
  const sum = new Uint32Array([0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0])
  const words = new Int32Array(80)
  for (let start = 0; start < padded.length; start += BLOCK) {
    for (let at = 0; at < 16; at += 1) words[at] = view.getInt32(start + 4 * at)
    const word = (at: number): number => words[at] ?? 0
    for (let at = 16; at < 80; at += 1)
      words[at] = rotate(word(at - 3) ^ word(at - 8) ^ word(at - 14) ^ word(at - 16), 1)
    let [a = 0, b = 0, c = 0, d = 0, e = 0] = sum
    for (let at = 0; at < 80; at += 1) {
      const [mixed, constant] =
        at < 20
          ? [(b & c) | (~b & d), 0x5a827999]
          : at < 40
            ? [b ^ c ^ d, 0x6ed9eba1]
            : at < 60
              ? [(b & c) | (b & d) | (c & d), 0x8f1bbcdc]
              : [b ^ c ^ d, 0xca62c1d6]
      const next = (rotate(a, 5) + mixed + e + constant + word(at)) | 0
      e = d
      d = c
      c = rotate(b, 30)
      b = a
      a = next
    }
    for (const [at, value] of [a, b, c, d, e].entries()) sum[at] = (sum[at] ?? 0) + value
  }
  const digest = new DataView(new ArrayBuffer(20))
  for (const [at, value] of sum.entries()) digest.setUint32(4 * at, value)
  return new Uint8Array(digest.buffer)
}
