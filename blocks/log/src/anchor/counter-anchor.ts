import {
  BYTES,
  concatBytes,
  copyArgument,
  createSerialQueue,
  equalBytes,
  having,
  OBJECT,
  type Rules,
  readOptions,
  u64,
} from '@leastwise/base'
import {
  type AnchorHead,
  decodeAnchorHead,
  encodeAnchorHead,
  MAX_HEAD_BYTES,
} from '@leastwise/raftlog/contract/anchor-head.ts'
import type { AnchorOptions, RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { SUITE } from '@leastwise/raftlog/port-rules.ts'
import type { CipherSuite } from '@leastwise/raftlog/ports.ts'
import { planAdvance } from './advance-rule.ts'

/** A counter that cannot be decreased, such as one of a TPM. */
export interface MonotonicCounter {
  /**
   * Returns the current value of the counter.
   *
   * @throws RaftLogError `ANCHOR_UNREACHABLE` if the counter cannot be read.
   */
  readonly read: (options?: AnchorOptions) => Promise<bigint>
  /**
   * Adds one to the counter, and resolves when that is durable. After a rejection, the counter may or may not have been
   * incremented.
   */
  readonly increment: (options?: AnchorOptions) => Promise<void>
}

/** The file in which {@link counterAnchor} stores the head of a log. It may be on the same disk as the log. */
export interface HeadFile {
  readonly load: () => Promise<Uint8Array | null>
  /** Replaces the content of the file atomically, and resolves when that is durable. */
  readonly save: (bytes: Uint8Array) => Promise<void>
}

/** Options of {@link counterAnchor}. */
export interface CounterAnchorParts {
  readonly counter: MonotonicCounter
  readonly file: HeadFile
  /**
   * A key of 32 bytes that authenticates the file. An attacker who can change the file must not know the key. Seal it
   * in the TPM, or store it in the application's locked key file.
   */
  readonly key: Uint8Array
  readonly suite: CipherSuite
}

const PARTS: Rules<CounterAnchorParts> = {
  counter: OBJECT,
  file: having('load', '{ load, save }, such as headFile gives'),
  key: BYTES,
  suite: SUITE,
}

/** The length in bytes of the key with which {@link counterAnchor} authenticates its file. */
export const COUNTER_KEY_BYTES = 32

const INFO = new TextEncoder().encode('leastwise raftlog counted head v1')
const VOUCH_BYTES = 32
const COUNT_BYTES = 8

/**
 * Creates a rollback anchor from a monotonic counter, such as that of a TPM, and a file. The file holds the log's head
 * and a counter value, which are authenticated together. An old copy of the file is detected by its old value.
 *
 * An update writes the file first, and then increments the counter. After a crash between the two steps, the next read
 * increments the counter before it returns the head.
 *
 * If the file was rolled back, delete it: the anchor is then empty. The counters of a TPM are slow and wear out, so use
 * the `lazy` pace with them.
 *
 * @throws RangeError if the key does not have 32 bytes.
 */
export function counterAnchor(parts: CounterAnchorParts): RollbackAnchor {
  const { counter, file, key, suite } = readOptions('counterAnchor', parts, PARTS)
  if (key.length !== COUNTER_KEY_BYTES)
    throw new RangeError(`key must have ${COUNTER_KEY_BYTES} bytes, got ${key.length}`)
  const secret = new Uint8Array(key)
  const inOrder = createSerialQueue()
  const vouch = (counted: Uint8Array): Uint8Array => {
    return suite.hkdf(secret, new Uint8Array(0), concatBytes([INFO, suite.sha256(counted)]), VOUCH_BYTES)
  }
  const malformed = (what: string): RaftLogError =>
    new RaftLogError(
      'ANCHOR_MALFORMED',
      `the head file of the counter anchor ${what}; give the file that belongs to the counter`,
    )

  /** Reads and authenticates the file. Its format is count(8) ‖ head ‖ MAC(32). */
  const load = async (): Promise<{ readonly count: bigint; readonly head: AnchorHead } | null> => {
    const bytes = await file.load()
    if (bytes === null) return null
    const end = bytes.length - VOUCH_BYTES
    if (end <= COUNT_BYTES || bytes.length > COUNT_BYTES + MAX_HEAD_BYTES + VOUCH_BYTES)
      throw malformed('has a wrong length')
    const counted = bytes.subarray(0, end)
    if (!equalBytes(vouch(counted), bytes.subarray(end))) throw malformed('fails authentication')
    const count = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0)
    return { count, head: decodeAnchorHead(counted.subarray(COUNT_BYTES)) }
  }

  const current = async (
    options?: AnchorOptions,
  ): Promise<{ readonly at: bigint; readonly head: AnchorHead | null }> => {
    options?.signal?.throwIfAborted()
    const at = await counter.read(options)
    const stored = await load()
    if (stored === null) return { at, head: null }
    if (stored.count === at) return { at, head: stored.head }
    if (stored.count === at + 1n) {
      await counter.increment(options)
      return { at: at + 1n, head: stored.head }
    }
    // A file that is ahead may come from a process that has raised the counter since the read above.
    if (stored.count > at && (await counter.read(options)) !== at)
      throw new RaftLogError(
        'ANCHOR_CONFLICT',
        'another process is advancing the counter of the anchor; run one process on one copy of the log',
      )
    const what =
      stored.count < at
        ? 'older than the counter, so it was rolled back, or another process has used the counter'
        : 'ahead of the counter, which was replaced'
    throw new RaftLogError(
      'ROLLED_BACK',
      `the head file of the counter anchor is ${what}; restore the newest copy of the disk`,
    )
  }

  return {
    read: async (given) => {
      const options = copyArgument(given)
      return await inOrder(async () => (await current(options)).head)
    },
    advance: async (next, last, given) => {
      const head = copyArgument(next)
      const after = copyArgument(last)
      const options = copyArgument(given)
      await inOrder(async () => {
        // `current` first finishes an interrupted advance. Otherwise two heads could get the same counter value.
        const { at, head: stored } = await current(options)
        if (!planAdvance(stored, head, after).write) return
        const counted = concatBytes([u64(at + 1n), encodeAnchorHead(head)])
        await file.save(concatBytes([counted, vouch(counted)]))
        await counter.increment(options)
      })
    },
  }
}
