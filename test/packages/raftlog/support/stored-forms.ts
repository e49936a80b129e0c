// Reads and writes single stored values, so that a test can inspect or forge them.
import type { CipherSuite, KeyWrapper } from 'leastwise/raftlog'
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
