import {
  checkStringOrNumber,
  copyWithKeys,
  having,
  listOf,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  STRING,
  toBytes,
} from '@leastwise/base'
import type { SealedLog } from '../contract/sealed-log.ts'
import { type Entry, MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES, type Position, type Snapshot } from '../entry.ts'
import { isLogId } from '../format/file-header.ts'
import type { HardState } from '../format/hard-state.ts'
import { checkWrapper, isClear } from '../keys/key-wrapper.ts'
import { decodeKeyring } from '../keys/keyring.ts'
import { ANY_NUMBER, BIGINT, KEYS, RANDOM, SIGNAL, SUITE, WRAPPER } from '../port-rules.ts'
import type { CipherSuite, KeyStore, KeyWrapper, RandomSource } from '../ports.ts'
import { BACKUP_ID_BYTES, BACKUP_VERSION, type BackupHeader, encodeBackupHeader } from './backup-header.ts'
import {
  BACKUP_KEY_BYTES,
  backupAead,
  encodeTrailer,
  PART,
  type PlainPart,
  runningDigest,
  sealPart,
} from './backup-part.ts'
import {
  type BackupCompanion,
  encodeAbout,
  encodeCompanion,
  encodeEntries,
  isCompanionName,
  MAX_COMPANION_BYTES,
  MAX_COMPANIONS,
} from './part-bodies.ts'

/** The members of an open log that {@link createBackup} uses to read it. */
export type BackupSource = Pick<SealedLog, 'batches' | 'lastIndex' | 'loadSnapshot' | 'state' | 'termAt'>

/** Options of {@link createBackup}. */
export interface BackupOptions {
  readonly clusterId: string
  readonly logId: string
  /** Encrypts the backup's random key. Any key wrapper except `clearWrapper` works, including age recipients. */
  readonly wrapper: KeyWrapper
  readonly suite: CipherSuite
  readonly random: RandomSource
  /** The current time, in epoch milliseconds. */
  readonly now: number
  /**
   * The index of the last entry to include. Default: the last durable entry. A Raft node passes its commit index,
   * because later entries may still be replaced.
   */
  readonly upTo?: bigint
  /** The store of the log's key ring. A locked ring is copied into the backup. An unlocked ring is never copied. */
  readonly keys?: KeyStore
  readonly companions?: readonly BackupCompanion[]
  readonly signal?: AbortSignal
}

const BACKUP_OPTIONS: Rules<BackupOptions> = {
  clusterId: STRING,
  logId: STRING,
  wrapper: having('wrap', WRAPPER.expected),
  suite: SUITE,
  random: RANDOM,
  now: ANY_NUMBER,
  upTo: optional(BIGINT),
  keys: optional(KEYS),
  companions: optional(listOf('a list of { name, bytes }', OBJECT)),
  signal: SIGNAL,
}

/**
 * Identifies a finished backup. Store it apart from the backup: with `digest`, the backup can be verified without its
 * key.
 */
export interface BackupReceipt {
  readonly backupId: Uint8Array<ArrayBuffer>
  readonly last: Position
  readonly digest: Uint8Array<ArrayBuffer>
}

/**
 * Creates a backup of a log while the log is in use. The backup is encrypted with a new random key. It contains the
 * newest snapshot, the entries after it, the hard state, the locked key ring, and the files in `companions`.
 *
 * Only the snapshot and one part of the backup are held in memory. A compaction or a rotation of the data key can
 * remove entries before they are read. The backup then fails with `LOG_GAP` or `RECORD_UNKNOWN_KEY`; start it again.
 *
 * @returns A generator that yields the chunks of the backup file in order, and then returns the receipt. The backup is
 *   only valid with its last chunk.
 * @throws {@link RaftLogError} if reading the log or wrapping the key fails.
 * @throws TypeError if the wrapper is `clearWrapper`, RangeError if an id, a companion or `upTo` is out of range.
 *
 * @example
 * ```ts
 * import { clearWrapper, createBackup, unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'
 *
 * const ids = { clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * await using log = await createLog({ ...ids, directory: 'log', wrapper: clearWrapper })
 * await log.append([Buffer.from('a private entry')])
 *
 * const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom) // A restore needs these 32 bytes.
 * const options = () => ({ ...ids, wrapper, suite: nodeCipherSuite, random: systemRandom, now: Date.now() })
 * const chunks: Uint8Array[] = []
 * for await (const chunk of createBackup(log, options())) chunks.push(chunk) // or upload each chunk
 * assert.equal(Buffer.concat(chunks).includes('a private entry'), false)
 * ```
 */
export function createBackup(
  log: BackupSource,
  options: BackupOptions,
): AsyncGenerator<Uint8Array<ArrayBuffer>, BackupReceipt, void> {
  // A generator would read its options only when the first piece is asked for.
  const [own, wipe] = copyWithKeys(readOptions('createBackup', options, BACKUP_OPTIONS))
  return (async function* () {
    try {
      return yield* backupPieces(log, own)
    } finally {
      wipe()
    }
  })()
}

async function* backupPieces(
  log: BackupSource,
  options: BackupOptions,
): AsyncGenerator<Uint8Array<ArrayBuffer>, BackupReceipt, void> {
  checkRanges(options)
  const { clusterId, logId, wrapper, suite, random, now, companions = [], signal } = options
  signal?.throwIfAborted()
  const ring = await lockedRing(options.keys)
  const snapshot = await log.loadSnapshot()
  // Do not await between here and `log.batches`. The backup must show the log at one point in time.
  const index = options.upTo ?? log.lastIndex
  const from = (snapshot?.index ?? 0n) + 1n
  if (index > log.lastIndex || index < from - 1n)
    throw new RangeError(`upTo must be between ${from - 1n} and ${log.lastIndex}`)
  const about = encodeAbout({ state: stateUpTo(log.state, index), ring })
  const batches = log.batches({ from, to: index, ...(signal === undefined ? {} : { signal }) })

  const term = index === 0n ? 0n : ((await log.termAt(index)) ?? 0n)
  const key = random.bytes(BACKUP_KEY_BYTES)
  const backupId = random.bytes(BACKUP_ID_BYTES)
  const header: BackupHeader = {
    version: BACKUP_VERSION,
    backupId,
    madeAt: now,
    clusterId,
    logId,
    last: { index, term },
    snapshot: snapshot === null ? null : { index: snapshot.index, term: snapshot.term },
    wrapperId: wrapper.id,
    wrappedKey: await wrapper.wrap(key),
  }
  const headerBytes = encodeBackupHeader(header, suite)
  const aead = backupAead(key, headerBytes, suite)
  key.fill(0)

  const digest = runningDigest(suite)
  digest.add(headerBytes)
  yield headerBytes
  let number = 0
  for await (const part of plainParts(about, companions, snapshot, batches, index)) {
    signal?.throwIfAborted()
    const sealed = sealPart(aead, number, part, suite)
    number += 1
    digest.add(sealed)
    yield sealed
  }
  yield encodeTrailer(digest.value())
  return { backupId, last: { index, term }, digest: digest.value() }
}

function checkRanges({ clusterId, logId, wrapper, companions = [] }: BackupOptions): void {
  checkWrapper(wrapper)
  if (!isLogId(clusterId)) throw new RangeError('cluster id must be 1 to 64 visible ASCII characters')
  if (!isLogId(logId)) throw new RangeError('log id must be 1 to 64 visible ASCII characters')
  if (isClear(wrapper.id)) throw new TypeError('a backup must be encrypted; give a key wrapper other than clearWrapper')
  if (companions.length > MAX_COMPANIONS) throw new RangeError(`companions must be at most ${MAX_COMPANIONS}`)
  if (new Set(companions.map(({ name }) => name)).size !== companions.length)
    throw new RangeError('names of companions must differ')
  for (const { name, bytes } of companions) {
    checkStringOrNumber('the name of a companion', name)
    const { length } = toBytes('the bytes of a companion', bytes)
    if (!isCompanionName(name)) throw new RangeError('name of a companion must be 1 to 64 visible ASCII characters')
    if (length > MAX_COMPANION_BYTES) throw new RangeError(`a companion must have at most ${MAX_COMPANION_BYTES} bytes`)
  }
}

/** Returns the stored key ring, or null if there is none or it is not locked. */
async function lockedRing(keys: KeyStore | undefined): Promise<Uint8Array<ArrayBuffer> | null> {
  const ring = (await keys?.load()) ?? null
  return ring === null || isClear(decodeKeyring(ring).wrapperId) ? null : new Uint8Array(ring)
}

/** Lowers the commit index of a hard state to at most `last`, because the backup has no later entries. */
const stateUpTo = (state: HardState | null, last: bigint): HardState | null =>
  state === null || state.commit <= last ? state : { ...state, commit: last }

const PIECE_BYTES = 1024 * 1024

async function* plainParts(
  about: Uint8Array,
  companions: readonly BackupCompanion[],
  snapshot: Snapshot | null,
  batches: AsyncIterable<readonly Entry[]>,
  lastIndex: bigint,
): AsyncGenerator<PlainPart, void, void> {
  yield { type: PART.about, count: 0, index: 0n, body: about }
  for (const [count, companion] of companions.entries())
    yield { type: PART.companion, count, index: 0n, body: encodeCompanion(companion) }
  if (snapshot !== null) {
    const { index, data } = snapshot
    for (let at = 0, count = 0; at < data.length || count === 0; at += PIECE_BYTES, count += 1)
      yield { type: PART.snapshot, count, index, body: data.subarray(at, at + PIECE_BYTES) }
  }
  for await (const entries of gathered(batches))
    yield { type: PART.entries, count: entries.length, index: entries[0]?.index ?? 0n, body: encodeEntries(entries) }
  yield { type: PART.end, count: 0, index: lastIndex, body: new Uint8Array(0) }
}

/** In a part of about this size, the tag and the checksum add little overhead. */
const GATHERED_BYTES = 256 * 1024

/** Packs the entries of small batches into one part. */
async function* gathered(batches: AsyncIterable<readonly Entry[]>): AsyncGenerator<readonly Entry[], void, void> {
  let held: Entry[] = []
  let size = 0
  for await (const batch of batches) {
    const added = batch.reduce((sum, { data }) => sum + data.length, 0)
    if (held.length > 0 && (held.length + batch.length > MAX_FRAME_ENTRIES || size + added > MAX_ENTRY_BYTES)) {
      yield held
      held = []
      size = 0
    }
    held.push(...batch)
    size += added
    if (size < GATHERED_BYTES) continue
    yield held
    held = []
    size = 0
  }
  if (held.length > 0) yield held
}
