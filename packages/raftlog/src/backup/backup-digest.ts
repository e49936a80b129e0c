import { concatBytes, equalBytes, u32 } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import type { Digest } from '../ports.ts'

/** Bytes of a backup's digest. */
export const BACKUP_DIGEST_BYTES = 32
/** Bytes behind the last part: mark, digest. */
export const TRAILER_BYTES: number = 4 + BACKUP_DIGEST_BYTES

const MARK = 0x4c574245 // "LWBE"

/** Digests a backup piece by piece: a piece is the header, or a part. */
export interface RunningDigest {
  readonly add: (piece: Uint8Array) => void
  readonly value: () => Uint8Array<ArrayBuffer>
}

/** zeros(32), then for each piece SHA-256 of the digest so far ‖ SHA-256 of the piece */
export function runningDigest({ sha256 }: Digest): RunningDigest {
  let value = new Uint8Array(BACKUP_DIGEST_BYTES)
  return {
    add: (piece) => {
      value = sha256(concatBytes([value, sha256(piece)]))
    },
    value: () => new Uint8Array(value),
  }
}

/** Refuses a backup that is not the one whose digest was noted, if one was. */
export function checkNoted(digest: Uint8Array, noted: Uint8Array | undefined): void {
  if (noted !== undefined && !equalBytes(noted, digest))
    throw new RaftLogError(
      'BACKUP_NOT_AUTHENTIC',
      'the backup does not have the digest that was given; use the right backup',
    )
}

// Table (backup trailer):
// - trailer | `LWBE` ‖ digest(32)
/** What stands behind the last part. */
export const encodeTrailer = (digest: Uint8Array): Uint8Array<ArrayBuffer> => concatBytes([u32(MARK), digest])
