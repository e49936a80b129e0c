/** Every 64-bit number fits in twenty digits. So the padded names sort in numeric order. */
const DIGITS = 20
const NAME = /^(\d{20})\.(log|snap)$/
const TEMPORARY = /^\d{20}\.(?:log|snap)\.(?:tmp|next)$/
const NEXT = '.next'

/** A new volume has this folder, and still counts as empty. */
export const LOST_AND_FOUND = 'lost+found'

// Specification: names of files
// - 20 digits `.log`: a segment; the digits are its sequence, from 1
// - 20 digits `.snap`: a snapshot; the digits are the last index that it covers
// - either with `.tmp`: an unfinished or a spare file; removed on opening
// - `LOCK`, `LOCK.*`: the lock of the directory
// - anything else: not part of the log, left alone
/** A parsed file name in a log's directory. Null for a file that does not belong to the log. */
export type LogFileName =
  { readonly kind: 'segment' | 'snapshot'; readonly number: bigint } | { readonly kind: 'temporary' } | null

/** Returns the file name of the segment with this sequence number. */
export const segmentName = (sequence: bigint): string => `${sequence.toString().padStart(DIGITS, '0')}.log`

/** Returns the file name of the snapshot at this index. */
export const snapshotName = (index: bigint): string => `${index.toString().padStart(DIGITS, '0')}.snap`

/** Returns the temporary name under which a file is written before it is renamed to `name`. */
export const temporaryName = (name: string): string => `${name}.tmp`

/** Returns the name that a file under a new data key has until the key ring holds that key. */
export const nextName = (name: string): string => `${name}${NEXT}`

/** Reverses {@link nextName}. Returns null if `name` is not such a name. */
export const nameOfNext = (name: string): string | null =>
  name.endsWith(NEXT) && TEMPORARY.test(name) ? name.slice(0, -NEXT.length) : null

/** Parses a file name in a log's directory. */
export function parseFileName(name: string): LogFileName {
  if (TEMPORARY.test(name)) return { kind: 'temporary' }
  const [, digits, extension] = NAME.exec(name) ?? []
  if (digits === undefined) return null
  const number = BigInt(digits)
  if (number >> 63n !== 0n) return null
  return { kind: extension === 'log' ? 'segment' : 'snapshot', number }
}
