/** The code length in bits for each byte, and for the end of a string (RFC 7541 Appendix B). */
const HUFFMAN_CODE_LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26, 30,
]
const END_OF_STRING_SYMBOL = 256
const MIN_CODE_BITS = 5

const remainingLeaves = HUFFMAN_CODE_LENGTHS.map((bits, byte) => ({ bits, byte })).sort((a, b) => a.bits - b.bits)

/**
 * The decoding tree, as pairs of children for the bits 0 and 1. A child is either the index of another pair, or a leaf.
 * A leaf is stored as the bitwise complement of the decoded byte.
 */
const DECODING_TREE = new Int16Array(2 * END_OF_STRING_SYMBOL)
let decodingTreeSize = 0

/** Builds a subtree. The code is canonical: from left to right, leaves are ordered by depth, and then by byte. */
function buildSubtree(depth: number): number {
  const [leaf] = remainingLeaves
  if (leaf?.bits === depth) {
    remainingLeaves.shift()
    return ~leaf.byte
  }
  const place = decodingTreeSize
  decodingTreeSize += 2
  DECODING_TREE[place] = buildSubtree(depth + 1)
  DECODING_TREE[place + 1] = buildSubtree(depth + 1)
  return place
}
buildSubtree(0)

/** Decodes a string in the Huffman code of HPACK, with one character for each byte. Returns null if it is invalid. */
export function decodeHuffmanString(coded: Uint8Array): string | null {
  const text = Buffer.allocUnsafe(Math.floor((coded.length * 8) / MIN_CODE_BITS))
  let length = 0
  let place = 0
  let depth = 0
  for (const byte of coded)
    for (let at = 7; at >= 0; at--) {
      place = DECODING_TREE[place + ((byte >> at) & 1)] ?? 0
      depth++
      if (place >= 0) continue
      if (~place === END_OF_STRING_SYMBOL) return null
      text[length++] = ~place
      place = 0
      depth = 0
    }
  // The unused bits of the last byte are padding, and must all be 1.
  const filling = 2 ** depth - 1
  return depth < 8 && ((coded.at(-1) ?? 0) & filling) === filling ? text.toString('latin1', 0, length) : null
}
