import { type LogContext, proveHeader } from '@leastwise/log/files/log-context.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { type DecodedHeader, decodeHeader, MAX_HEADER_BYTES, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type { ReadHandle } from '@leastwise/raftlog/ports.ts'
import { oneByteChanges } from './one-byte.ts'

// Offsets in a file header (see docs/contributing/formats/log-format.md). The ids start at 96 in format versions 1 and 3, and at 100
// in versions 2 and 4.
const LENGTH_AT = 6
const IDS_AT = [96, 100] as const
const MIN_BYTES: number = IDS_AT[0] + 2 + TAG_BYTES + 4

/** Returns the possible lengths of a damaged header: its length field, and the lengths computed from its ids. */
function lengths(bytes: Uint8Array): readonly number[] {
  const stated = ((bytes[LENGTH_AT] ?? 0) << 8) | (bytes[LENGTH_AT + 1] ?? 0)
  const summed = IDS_AT.map((at) => {
    const cluster = bytes[at] ?? 0
    return at - IDS_AT[0] + MIN_BYTES + cluster + (bytes[at + 1 + cluster] ?? 0)
  })
  return [...new Set([stated, ...summed])].filter((length) => length >= MIN_BYTES && length <= bytes.length)
}

/** Wraps a file handle so that reads return `header` in place of the file's first bytes. */
export const withHeader = (handle: ReadHandle, header: Uint8Array): ReadHandle => ({
  sizeBytes: handle.sizeBytes,
  read: async (offset, length) => {
    const bytes = await handle.read(offset, length)
    if (offset >= header.length) return bytes
    const patched = new Uint8Array(bytes)
    patched.set(header.subarray(offset, offset + patched.length))
    return patched
  },
  close: handle.close,
})

/**
 * Restores a file header in which one byte is wrong. The checksum gives the candidates, and the authentication tag
 * confirms one. Returns null if the damage is larger. The caller must check the cluster id and log id.
 */
export async function mendHeader(
  log: LogContext,
  handle: ReadHandle,
  file: string,
): Promise<{ readonly header: DecodedHeader; readonly bytes: Uint8Array } | null> {
  const found = new Uint8Array(await handle.read(0, MAX_HEADER_BYTES))
  for (const length of lengths(found)) {
    for (const bytes of oneByteChanges(found.subarray(0, length), log.suite)) {
      try {
        const { clusterId, logId } = decodeHeader(bytes, file, log.suite)
        const { header } = await proveHeader({ ...log, clusterId, logId }, withHeader(handle, bytes), file)
        return { header, bytes }
      } catch (error) {
        if (!(error instanceof RaftLogError)) throw error
      }
    }
  }
  return null
}
