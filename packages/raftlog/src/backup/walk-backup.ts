import { concatBytes, equalBytes, unwrapOwnKey } from '@leastwise/base'
import { type Entry, MAX_FRAME_ENTRIES, MAX_SNAPSHOT_BYTES } from '../entry.ts'
import { RaftLogError } from '../errors.ts'
import { TAG_BYTES } from '../format/file-header.ts'
import type { Aead, CipherSuite, KeyWrapper } from '../ports.ts'
import { type BackupHeader, decodeBackupHeader, HEADER_START_BYTES, headerLength, malformed } from './backup-header.ts'
import {
  BACKUP_KEY_BYTES,
  backupAead,
  decodePartHead,
  encodeTrailer,
  openPart,
  PART,
  PART_HEAD_BYTES,
  type PartHead,
  runningDigest,
  TRAILER_BYTES,
} from './backup-part.ts'
import {
  type BackupAbout,
  type BackupCompanion,
  decodeAbout,
  decodeCompanion,
  decodeEntries,
  MAX_COMPANION_BYTES,
  MAX_COMPANIONS,
} from './part-bodies.ts'

/** One item that {@link walkBackup} yields. Without the key, each part has the kind `sealed`, and no content. */
export type BackupStep =
  | { readonly kind: 'header'; readonly header: BackupHeader }
  | { readonly kind: 'sealed'; readonly head: PartHead }
  | { readonly kind: 'about'; readonly about: BackupAbout }
  | { readonly kind: 'companion'; readonly companion: BackupCompanion }
  | { readonly kind: 'snapshot'; readonly data: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'end'; readonly digest: Uint8Array<ArrayBuffer> }

interface WalkOptions {
  readonly suite: CipherSuite
  /** The key wrapper that decrypts the backup's key. With null, the parts are checked but not decrypted. */
  readonly wrapper: KeyWrapper | null
  readonly signal?: AbortSignal | undefined
}

/**
 * Reads a backup part by part. Each part is checked before it is yielded, and with the key also authenticated. Do not
 * rely on any part before the step `end`: only that step shows that the backup is complete.
 *
 * @throws {@link RaftLogError} `BACKUP_MALFORMED`, `BACKUP_TRUNCATED`, `BACKUP_NOT_AUTHENTIC`, `KEYS_WRONG`, or
 *   `RECORD_UNSUPPORTED_VERSION`.
 */
export async function* walkBackup(
  source: AsyncIterable<Uint8Array>,
  { suite, wrapper, signal }: WalkOptions,
): AsyncGenerator<BackupStep, void, void> {
  const feed = byteFeed(source, signal)
  try {
    const digest = runningDigest(suite)
    const start = await feed.take(HEADER_START_BYTES)
    const rest = await feed.take(headerLength(start) - HEADER_START_BYTES)
    const bytes = concatBytes([start, rest])
    const header = decodeBackupHeader(bytes, suite)
    digest.add(bytes)
    const key = wrapper === null ? null : await openKey(header, bytes, wrapper, suite)
    yield { kind: 'header', header }

    const checkOrder = orderCheck(header)
    let term = header.snapshot?.term ?? 0n
    for (let number = 0; ; number += 1) {
      signal?.throwIfAborted()
      const headBytes = await feed.take(PART_HEAD_BYTES)
      const head = decodePartHead(headBytes, suite)
      if (head === null) throw malformed('has a part with a damaged header')
      checkOrder(head)
      const part = concatBytes([headBytes, await feed.take(head.bodyBytes + TAG_BYTES)])
      digest.add(part)
      if (key === null) yield { kind: 'sealed', head }
      else {
        const body = openPart(key, number, head, part)
        if (body === null) throw notAuthentic('holds a part that is not authentic')
        const step = decodePart(head, body)
        if (step?.kind === 'entries') term = lastTermOf(step.entries, term, header.last.term)
        if (step !== null) yield step
      }
      if (head.type === PART.end) break
    }
    if (key !== null && term !== header.last.term) throw malformed('does not end in the term that it names')
    if (!equalBytes(await feed.take(TRAILER_BYTES), encodeTrailer(digest.value())))
      throw notAuthentic('does not match its digest')
    if (!(await feed.isAtEnd())) throw malformed('has trailing data')
    yield { kind: 'end', digest: digest.value() }
  } finally {
    await feed.close()
  }
}

const notAuthentic = (what: string): RaftLogError =>
  new RaftLogError('BACKUP_NOT_AUTHENTIC', `the backup ${what}; use another backup`)

/** Unwraps the key of a backup, and derives the key that decrypts its parts. */
async function openKey(
  header: BackupHeader,
  bytes: Uint8Array,
  wrapper: KeyWrapper,
  suite: CipherSuite,
): Promise<Aead> {
  const key = await unwrapOwnKey(wrapper, header.wrappedKey)
  if (key === null)
    throw new RaftLogError(
      'KEYS_WRONG',
      'this is not the unlock key of the backup; give the one that was valid when it was made',
    )
  if (key.length !== BACKUP_KEY_BYTES) throw malformed('holds a key of a wrong length')
  const aead = backupAead(key, bytes, suite)
  key.fill(0)
  return aead
}

function decodePart(head: PartHead, body: Uint8Array<ArrayBuffer>): BackupStep | null {
  switch (head.type) {
    case PART.about:
      return { kind: 'about', about: decodeAbout(body) }
    case PART.companion:
      return { kind: 'companion', companion: decodeCompanion(body) }
    case PART.snapshot:
      return { kind: 'snapshot', data: body }
    case PART.entries:
      return { kind: 'entries', entries: decodeEntries(head, body) }
    default:
      return null
  }
}

/** Returns the term of the last entry. The terms must not decrease, and must lie from `minTerm` to `maxTerm`. */
function lastTermOf(entries: readonly Entry[], minTerm: bigint, maxTerm: bigint): bigint {
  let lastTerm = minTerm
  for (const { term } of entries) {
    if (term < lastTerm || term < 1n || term > maxTerm) throw malformed('has inconsistent Raft terms')
    lastTerm = term
  }
  return lastTerm
}

/** One length byte, a name of up to 64 bytes, and the file. */
const MAX_COMPANION_BODY = MAX_COMPANION_BYTES + 65

// Specification: order of a backup
// - order of the parts: one about, up to 16 companions, the pieces of a snapshot if there is one, entries without a gap
//   up to the last index, one end
// - limits: 16 companions of 1 MiB, 64 KiB of wrapped key, pieces of 1 MiB, a snapshot of 1 GiB, 1024 entries and 16
//   MiB in a part
/** Returns a function that refuses a part which cannot come next. It needs no key. */
function orderCheck({ last, snapshot }: BackupHeader): (head: PartHead) => void {
  let previousType = 0
  let companions = 0
  let pieces = 0
  let snapshotBytes = 0
  let index = (snapshot?.index ?? 0n) + 1n

  const check = (fits: boolean): void => {
    if (!fits) throw malformed('has a part that is out of sequence')
  }
  return ({ type, count, index: at, bodyBytes }) => {
    if (type < PART.about || type > PART.end) throw malformed(`holds a part of type ${type}, which is not known`)
    check(
      previousType === 0
        ? type === PART.about
        : type >= previousType && previousType !== PART.end && type !== PART.about,
    )
    previousType = type
    switch (type) {
      case PART.about:
        check(count === 0 && at === 0n)
        break
      case PART.companion:
        check(count === companions && companions < MAX_COMPANIONS && at === 0n && bodyBytes <= MAX_COMPANION_BODY)
        companions += 1
        break
      case PART.snapshot:
        snapshotBytes += bodyBytes
        check(snapshot !== null && count === pieces && at === snapshot.index && snapshotBytes <= MAX_SNAPSHOT_BYTES)
        pieces += 1
        break
      case PART.entries:
        check(count >= 1 && count <= MAX_FRAME_ENTRIES && at === index && (snapshot === null || pieces > 0))
        index += BigInt(count)
        check(index <= last.index + 1n)
        break
      default:
        check(count === 0 && bodyBytes === 0 && at === last.index && index === last.index + 1n)
        check(snapshot === null || pieces > 0)
    }
  }
}

/** Reads exact numbers of bytes from chunks of any size. It holds one chunk at a time. */
function byteFeed(source: AsyncIterable<Uint8Array>, signal: AbortSignal | undefined) {
  const chunks = source[Symbol.asyncIterator]()
  let chunk: Uint8Array = new Uint8Array(0)
  let isDone = false
  const isAtEnd = async (): Promise<boolean> => {
    while (chunk.length === 0 && !isDone) {
      signal?.throwIfAborted()
      const next = await chunks.next()
      if (next.done === true) isDone = true
      else chunk = next.value
    }
    return isDone
  }
  const take = async (length: number): Promise<Uint8Array<ArrayBuffer>> => {
    const bytes = new Uint8Array(length)
    for (let at = 0; at < length;) {
      if (await isAtEnd()) throw new RaftLogError('BACKUP_TRUNCATED', 'the end of the backup is missing; copy it again')
      const piece = chunk.subarray(0, length - at)
      bytes.set(piece, at)
      chunk = chunk.subarray(piece.length)
      at += piece.length
    }
    return bytes
  }
  const close = async (): Promise<void> => {
    if (!isDone) await chunks.return?.()
  }
  return { take, isAtEnd, close }
}
