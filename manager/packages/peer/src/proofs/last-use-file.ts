import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs'
import { MAX_REMEMBERED_STEP_MS } from './proof-freshness.ts'

// The file has the time at which the verifier has last accepted a proof: 15 digits of epoch milliseconds, and a line
// break. It is overwritten in place, so a full disk does not matter once it exists. It is not flushed.

/** The stored time is behind the last accepted proof by less than this. */
const WRITE_INTERVAL_MS = 250
const CONTENT_PATTERN = /^\d{15}\n$/
const CONTENT_BYTES = 16
/** Another user of the volume may have put a link or a pipe in place of the file. */
const SAFE_FLAGS = constants.O_NOFOLLOW | constants.O_NONBLOCK

/** Keeps a proof from being accepted again after a restart and a step back of the clock. */
export interface LastUseRecord {
  /** Returns the earliest time of a proof that no earlier process can have accepted. */
  readonly firstUnused: (startedAt: number, now: number) => number
  /** Call it before a proof is accepted. A failed write is ignored, because it must not stop the verifier. */
  readonly note: (now: number) => void
}

function useFile<Result>(path: string, flags: number, use: (descriptor: number) => Result): Result | null {
  try {
    const descriptor = openSync(path, flags | SAFE_FLAGS, 0o600)
    try {
      return use(descriptor)
    } finally {
      closeSync(descriptor)
    }
  } catch {
    return null
  }
}

/** A missing or damaged file counts as no earlier use. The first accepted proof creates the file. */
export function openLastUseFile(path: string): LastUseRecord {
  const bytes = Buffer.alloc(CONTENT_BYTES)
  useFile(path, constants.O_RDONLY, (descriptor) => readSync(descriptor, bytes))
  let earlier = CONTENT_PATTERN.test(bytes.toString()) ? Number(bytes.toString()) : -Infinity
  let stored = earlier
  // A clock that was once far ahead must not lock signers out for that long.
  const isTooFarAhead = (time: number, now: number): boolean => time > now + MAX_REMEMBERED_STEP_MS
  return {
    firstUnused: (startedAt, now) => {
      if (isTooFarAhead(earlier, now)) earlier = -Infinity
      return startedAt < earlier ? earlier + WRITE_INTERVAL_MS : startedAt
    },
    note: (now) => {
      if (now < stored + WRITE_INTERVAL_MS && !isTooFarAhead(stored, now)) return
      stored = Math.floor(now)
      const line = `${String(stored).padStart(CONTENT_BYTES - 1, '0')}\n`
      useFile(path, constants.O_WRONLY | constants.O_CREAT, (descriptor) => writeSync(descriptor, line))
    },
  }
}
