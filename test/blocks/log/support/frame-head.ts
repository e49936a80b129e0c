import type { CipherSuite } from 'leastwise/raftlog'
import type { FoundHead } from '../../../../blocks/log/src/files/frame.ts'

/**
 * Encodes the 40 bytes of a frame's head, as the specification in `frame.ts` describes them.
 *
 * @param previous - The tag of the previous frame, or of the file header.
 */
export function encodeFrameHead(head: FoundHead, previous: Uint8Array, suite: CipherSuite): Uint8Array<ArrayBuffer> {
  const bytes = Buffer.alloc(40)
  bytes.write('LWFR')
  bytes.writeUInt8(head.type, 4)
  bytes.writeUIntBE(head.life, 5, 3)
  bytes.writeUInt32BE(head.count, 8)
  bytes.writeUInt32BE(head.bodyBytes, 12)
  bytes.writeBigUInt64BE(head.index, 16)
  bytes.writeBigUInt64BE(head.term, 24)
  bytes.set(previous.subarray(0, 4), 32)
  bytes.writeUInt32BE(suite.crc32(bytes.subarray(0, 36)), 36)
  return Uint8Array.from(bytes)
}
