// Reads and writes single stored values, so that a test can inspect or forge them.
import type { CipherSuite, KeyWrapper } from 'leastwise/raftlog'
import type { FoundHead } from '../../../../blocks/log/src/files/frame.ts'
import { dekId } from '../../../../packages/raftlog/src/format/data-key.ts'
import { decodeWrappings } from '../../../../packages/raftlog/src/keys/any-of-format.ts'
import type { Keyring, OpenKey, OpenKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { parseShare, type ShareLabel } from '../../../../packages/raftlog/src/wrappers/share-text.ts'

/** Returns the ids of the wrappers in a key that `anyOf` has wrapped. Returns null for other wrapped keys. */
export const wrapperIdsOf = (wrapped: Uint8Array): readonly string[] | null =>
  decodeWrappings(wrapped)?.map(({ id }) => id) ?? null

/** Returns the public fields of one share of an unlock key. */
export const describeShare = (text: string): ShareLabel => parseShare(text, 1).label

/** Returns a key ring of format version 1, whose keys are bound to no log. */
export async function wrapKeyring(keys: OpenKeyring, wrapper: KeyWrapper, suite: CipherSuite): Promise<Keyring> {
  const wrapKey = async ({ dek }: OpenKey) => ({
    id: dekId(dek, suite),
    wrapped: Uint8Array.from(await wrapper.wrap(dek)),
  })
  const current = await wrapKey(keys.current)
  const pending = keys.pending === null ? null : await wrapKey(keys.pending)
  return { wrapperId: wrapper.id, current, pending }
}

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
