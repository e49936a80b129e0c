import { concatBytes, equalBytes, u32 } from '@leastwise/base'
import { RaftLogError } from '../../errors.ts'
import type { Digest } from '../../ports.ts'

/** The length of a backup's digest, in bytes. */
export const BACKUP_DIGEST_BYTES = 32
/** The length in bytes of the trailer that ends a backup: a magic number and the digest. */
export const TRAILER_BYTES: number = 4 + BACKUP_DIGEST_BYTES

const MARK = 0x4c574245 // "LWBE"

/** Computes the digest of a backup incrementally. Call `add` with the header, and then with each part. */
export interface RunningDigest {
  readonly add: (piece: Uint8Array) => void
  readonly value: () => Uint8Array<ArrayBuffer>
}

/** Starts a digest at 32 zero bytes. Each piece changes it to SHA-256(digest ‖ SHA-256(piece)). */
export function runningDigest({ sha256 }: Digest): RunningDigest {
  let value = new Uint8Array(BACKUP_DIGEST_BYTES)
  return {
    add: (piece) => {
      value = sha256(concatBytes([value, sha256(piece)]))
    },
    value: () => new Uint8Array(value),
  }
}

/** Throws `BACKUP_NOT_AUTHENTIC` if an expected digest (`noted`) is given and the backup has another digest. */
export function checkNoted(digest: Uint8Array, noted: Uint8Array | undefined): void {
  if (noted !== undefined && !equalBytes(noted, digest))
    throw new RaftLogError(
      'BACKUP_NOT_AUTHENTIC',
      'the backup does not have the digest that was given; use the right backup',
    )
}

// Specification: backup trailer
// - trailer: `LWBE` ‖ digest(32)
/** Encodes the trailer, which follows the last part of a backup. */
export const encodeTrailer = (digest: Uint8Array): Uint8Array<ArrayBuffer> => concatBytes([u32(MARK), digest])
