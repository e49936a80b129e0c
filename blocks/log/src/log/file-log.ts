// Creates or opens an encrypted log: it locks the directory, unwraps the data key, and verifies the files. With a
// rollback anchor, it also proves that they are no older copy. Only then does `live-log.ts` take calls.
//
// The anchor is a record outside the directory of how far the log has come. `guard` compares the files with it.

import {
  copyArgument,
  FUNCTION,
  having,
  limit,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  STRING,
} from '@leastwise/base'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { isLogId, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import { checkLock, checkWrapper } from '@leastwise/raftlog/keys/key-wrapper.ts'
import { ANY_NUMBER, FILES, KEYS, RANDOM, SUITE, WRAPPER } from '@leastwise/raftlog/port-rules.ts'
import type {
  CipherSuite,
  DataKeyCache,
  KeyStore,
  KeyWrapper,
  LogFiles,
  RandomSource,
} from '@leastwise/raftlog/ports.ts'
import { type AnchorGuard, openAnchorGuard } from '../anchor/anchor-guard.ts'
import { ANCHORING, type Anchoring } from '../anchor/anchoring.ts'
import { holdsLog, scanDirectory } from '../files/directory-scan.ts'
import type { LogContext } from '../files/log-context.ts'
import { takeNextFiles } from '../files/next-files.ts'
import { checkRestored } from '../files/restore-mark.ts'
import type { SegmentsStart } from '../files/segment-writer.ts'
import { openSegments, type Segments } from '../files/segments.ts'
import { termRuns } from '../files/term-runs.ts'
import { createLogKeys, openLogKeys } from '../keys/log-keys.ts'
import { anchoredKeys, proveKeys, settleKeys } from './anchored-keys.ts'
import { anchoredSegments } from './anchored-segments.ts'
import { liveLog } from './live-log.ts'

// Specification: changes of several files
// - snapshot: first its base segment is begun, then the snapshot is written. Then older snapshots, and segments before
//   the base segment whose entries it covers, are removed or become spare files.
// - installed snapshot: first a restart segment, then the snapshot. Then everything older is removed.

/**
 * The default size in bytes at which the log starts a new segment file. It is small enough that compaction can often
 * remove a file, and large enough that the two flushes for a new file hardly matter.
 */
export const SEGMENT_BYTES: number = 64 * 1024 * 1024

/** The options of a log in files: its ids, keys, storage and cryptography. */
export interface SealedLogParts {
  /** The id of the cluster: 1 to 64 visible ASCII characters. Files of another cluster are refused. */
  readonly clusterId: string
  /** The id of this log in the cluster, usually the node's id: 1 to 64 visible ASCII characters. */
  readonly logId: string
  /** Stores the wrapped data key, such as a result of `fileKeyStore`. */
  readonly keys: KeyStore
  /** The key wrapper that encrypts the log's data key. With `clearWrapper`, the data key is stored unencrypted. */
  readonly wrapper: KeyWrapper
  readonly files: LogFiles
  readonly suite: CipherSuite
  readonly random: RandomSource
  readonly cache: DataKeyCache
  /** Yields to the event loop. The log calls it before each write, so that other ready appends can join the write. */
  readonly turn: () => Promise<void>
  /** The size in bytes at which the log starts a new segment file. Default: 64 MiB. */
  readonly segmentBytes?: number
  /** The rollback anchor, which detects an older copy of the log. By default there is no rollback protection. */
  readonly anchoring?: Anchoring
}

export const SEALED_LOG_PARTS: Rules<SealedLogParts> = {
  clusterId: STRING,
  logId: STRING,
  keys: KEYS,
  wrapper: WRAPPER,
  files: FILES,
  suite: SUITE,
  random: RANDOM,
  cache: having('clear', 'a cache, such as dataKeyCache gives'),
  turn: FUNCTION,
  segmentBytes: optional(ANY_NUMBER),
  anchoring: limit(OBJECT),
}

/**
 * Locks the directory and calls `open`. On success, the log releases the lock when it closes. On failure, the lock is
 * released here.
 */
async function whileLocked(
  { files, cache }: SealedLogParts,
  open: (names: readonly string[], unlock: () => Promise<void>) => Promise<SealedLog>,
): Promise<SealedLog> {
  const unlock = await files.lock()
  try {
    const names = await files.list()
    checkRestored(names)
    return await open(names, unlock)
  } catch (error) {
    cache.clear()
    // Report the original error, even if unlocking fails too.
    await unlock().catch(() => undefined)
    throw error
  }
}

/**
 * Creates an empty encrypted log and opens it. If an earlier call was interrupted, call it again: keys that are already
 * stored are reused, and never replaced.
 *
 * @throws {@link RaftLogError} `LOG_EXISTS` if the directory holds a log, `LOG_BUSY`, `DIRECTORY_UNSAFE`,
 *   `DIRECTORY_UNWRITABLE`, `DISK_FULL`, `KEEPER_PUBLIC`; `KEYS_LOCKED`, `KEYS_WRONG` or `KEYS_MALFORMED` if the stored
 *   keys cannot be opened. With an anchor also an `ANCHOR_` code, or `ROLLED_BACK` if the anchor already knows a log.
 * @throws RangeError if an id or `segmentBytes` is out of range.
 */
export async function createSealedLog(givenParts: SealedLogParts): Promise<SealedLog> {
  const parts = readParts('createSealedLog', givenParts)
  checkLock(parts.wrapper)
  await parts.files.enter({ create: true })
  return await whileLocked(parts, async (names, unlock) => {
    if (holdsLog(names)) {
      throw new RaftLogError('LOG_EXISTS', 'the directory already holds a log; open it, or give another directory')
    }
    const guard = await anchorGuardOf(parts, 'create')
    const log: LogContext = { ...parts, keys: await createLogKeys(keyParts(parts, guard)) }
    const emptySegments = openSegments(log, noSegments(), parts.segmentBytes ?? SEGMENT_BYTES)
    const segments = withAnchor(emptySegments, guard)
    if (guard !== null) {
      await proveKeys(parts.keys, guard)
      await settleKeys(parts.keys, parts.wrapper, guard)
      await guard.begin(segments.place())
    }
    // Write the first segment now, so that an empty log can be distinguished from an empty directory.
    await segments.roll()
    return liveLog({ log, segments, snapshot: null, repair: null, turn: parts.turn, unlock })
  })
}

/**
 * Opens an existing encrypted log. It verifies everything after the newest snapshot, and truncates a last write that a
 * crash has interrupted.
 *
 * @throws {@link RaftLogError} `LOG_MISSING`, `LOG_BUSY`, `LOG_FOREIGN`, `LOG_GAP`, `KEYS_LOCKED`, `KEYS_WRONG`,
 *   `KEYS_MALFORMED`, `DIRECTORY_UNSAFE`, or a `RECORD_` code with the kind and location of the damage. With an anchor
 *   also `ROLLED_BACK` or an `ANCHOR_` code.
 * @throws RangeError if an id or `segmentBytes` is out of range.
 */
export async function openSealedLog(givenParts: SealedLogParts): Promise<SealedLog> {
  const parts = readParts('openSealedLog', givenParts)
  if (!(await parts.files.enter({ create: false }))) {
    throw new RaftLogError(
      'LOG_MISSING',
      'the directory does not exist; create the log first, or give the right directory',
    )
  }
  return await whileLocked(parts, async (names, unlock) => {
    // Without a log there is nothing to compare with the anchor. `scanDirectory` then throws `LOG_MISSING`.
    const guard = holdsLog(names) ? await anchorGuardOf(parts, 'open') : null
    const log: LogContext = { ...parts, keys: await openLogKeys(keyParts(parts, guard)) }
    if (guard !== null) await proveKeys(parts.keys, guard)
    await takeNextFiles(log)
    const scanned = await scanDirectory(log, guard?.watch)
    const { repair, snapshot } = scanned
    const verifiedSegments = openSegments(log, scanned, parts.segmentBytes ?? SEGMENT_BYTES)
    const segments = withAnchor(verifiedSegments, guard)
    if (guard !== null) {
      await settleKeys(parts.keys, parts.wrapper, guard)
      // After the operator has accepted a rollback, start a new segment and anchor the log there. The abandoned copy of
      // the log lacks this segment, so the anchor refuses that copy from now on.
      if (guard.hasAccepted()) await verifiedSegments.roll()
      // A file name may exist only in the page cache, and the anchor must never point to data that is not durable.
      await parts.files.syncDirectory()
      await guard.begin(verifiedSegments.place())
    }
    // Up to release 0.7, a snapshot could be stored with a wrong term. The segments have the right one.
    const newestSnapshot = snapshot && {
      at: { index: snapshot.index, term: scanned.terms.at(snapshot.index) ?? snapshot.term },
      baseSequence: snapshot.sequence,
    }
    return liveLog({ log, segments, snapshot: newestSnapshot, repair, turn: parts.turn, unlock })
  })
}

const noSegments = (): SegmentsStart => ({
  segments: [],
  terms: termRuns({ index: 0n, term: 0n }),
  state: null,
  lastTag: new Uint8Array(TAG_BYTES),
})

const keyParts = (
  { keys, wrapper, cache, random, suite, clusterId, logId }: SealedLogParts,
  guard: AnchorGuard | null,
) => {
  const store = guard === null ? keys : anchoredKeys(keys, guard)
  return { store, wrapper, cache, random, suite, owner: { clusterId, logId } } as const
}

const anchorGuardOf = async (
  { anchoring, clusterId, logId, suite }: SealedLogParts,
  use: 'create' | 'open',
): Promise<AnchorGuard | null> =>
  anchoring === undefined ? null : await openAnchorGuard({ anchoring, clusterId, logId, suite, use })

const withAnchor = (segments: Segments, guard: AnchorGuard | null): Segments =>
  guard === null ? segments : anchoredSegments(segments, guard)

function readParts(call: string, givenParts: SealedLogParts): SealedLogParts {
  const parts = readOptions(call, copyArgument(givenParts), SEALED_LOG_PARTS)
  const { clusterId, logId, wrapper, segmentBytes, anchoring } = parts
  if (anchoring !== undefined) readOptions('anchoring', anchoring, ANCHORING)
  checkWrapper(wrapper)
  if (!isLogId(clusterId)) throw new RangeError('cluster id must be 1 to 64 visible ASCII characters')
  if (!isLogId(logId)) throw new RangeError('log id must be 1 to 64 visible ASCII characters')
  if (segmentBytes !== undefined && !(Number.isSafeInteger(segmentBytes) && segmentBytes > 0)) {
    throw new RangeError('segmentBytes must be a whole number above 0')
  }
  return parts
}
