import { concatBytes, shortText, u64 } from '@leastwise/base'
import { MAX_INDEX } from '../entry.ts'
import { isLogId, MAX_ID_LENGTH } from './file-header.ts'

/**
 * The state that a Raft node must store durably besides its entries: its term and vote ("persistent state" in figure 2
 * of the Raft paper), and its commit index.
 */
export interface HardState {
  /** The latest term that the node has seen. */
  readonly term: bigint
  /** The id of the node that got this node's vote in `term`: 1 to 64 visible ASCII characters. Null without a vote. */
  readonly vote: string | null
  /** The last index that is known to be committed. Entries up to this index are never replaced. */
  readonly commit: bigint
}

const FIXED_BYTES = 17
export const MAX_STATE_BYTES: number = FIXED_BYTES + MAX_ID_LENGTH

/** Encodes a hard state as term(8) ‖ commit(8) ‖ length(1) ‖ vote. A null vote has the length 0. */
export const encodeHardState = ({ term, vote, commit }: HardState): Uint8Array<ArrayBuffer> =>
  concatBytes([u64(term), u64(commit), shortText(vote ?? '')])

/** Returns null for other bytes. */
export function decodeHardState(bytes: Uint8Array): HardState | null {
  if (bytes.length < FIXED_BYTES || bytes.length !== FIXED_BYTES + (bytes[FIXED_BYTES - 1] ?? 0)) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const term = view.getBigUint64(0)
  const commit = view.getBigUint64(8)
  const vote = Array.from(bytes.subarray(FIXED_BYTES), (byte) => String.fromCharCode(byte)).join('')
  if (term > MAX_INDEX || commit > MAX_INDEX || (vote !== '' && !isLogId(vote))) return null
  return { term, vote: vote === '' ? null : vote, commit }
}
