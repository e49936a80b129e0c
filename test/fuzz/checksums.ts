import { nodeCipherSuite as suite } from '../../packages/raftlog/src/node/cipher-suite.ts'

/** Where the checksum of a header or a frame is, by the mark at its beginning. */
const CHECKSUMS: Readonly<Record<string, (part: Buffer) => number>> = {
  LWFR: () => 36,
  LWLG: (part) => part.readUInt16BE(6) - 4,
  LWBK: (part) => part.readUInt32BE(5) - 4,
}

/** Anybody can correct a checksum, so three of four inputs get the right ones. */
export function correctChecksums(bytes: Buffer): Buffer {
  if (suite.crc32(bytes) % 4 === 0) return bytes
  for (const { 0: mark, index } of bytes.toString('latin1').matchAll(/LW(?:FR|LG|BK)(?=[^]{8})/g)) {
    const part = bytes.subarray(index)
    const at = CHECKSUMS[mark]!(part)
    if (at > 0 && at + 4 <= part.length) part.writeUInt32BE(suite.crc32(part.subarray(0, at)), at)
  }
  return bytes
}
