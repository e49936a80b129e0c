// Appends one record to a store, and finds out what has happened. A store can lose its response, so neither `false` nor
// an error proves that the record is missing. The writer then reads the store, and looks for the record's tag. If
// another process has trimmed that index meanwhile, its snapshot lists the tag.
//
// Two kinds of records have no events:
// - A claim asks other processes to wait, so that a slow write does not lose each race for an index.
// - A fence takes the index of a failed write, so that this write cannot arrive later.

import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { pause } from '@leastwise/base/node/pauses.ts'
import type { Block } from '../../block/open-block.ts'
import { isRecordTooLarge, isRefusedWrite, isStoreFull } from '../../failures/failure-reason.ts'
import { type SealedRecord, sealEvents, tagOf, tagOfTrimmed } from '../records/store-records.ts'
import type { PartedStore } from '../store-calls/record-parts.ts'
import { type LastRecord, lastPositionOf, type StoreReader } from './store-reader.ts'
import { createWriteDoubt, type WriteDoubt } from './write-doubt.ts'

// Limit: wait of a write to a `store` for the claim of a dead process. Allowed: 2 to `MAX_CLAIM_MS`.
// Beyond it: it goes on.
const MAX_CLAIM_MS = 30_000
const MIN_CLAIM_MS = 2000
const MAX_PAUSE_MS = 100
/** A block never returns from parts, and a refusal may have another cause. So they begin after this many in a row. */
const REFUSALS_BEFORE_PARTS = 5

/** `overtaken` means that another process has written first. The reader then has its records. */
type RaceResult = 'done' | 'overtaken'

/** `too-large` means that the record is not stored, and that the caller should seal and write it again. */
export type WriteResult = RaceResult | 'too-large'

export interface WriteOptions {
  /** Whether to test if a large record has failed for its size. Without it, only a store that says so gives `too-large`. */
  readonly probesSizeLimit: boolean
}

/** Appends records behind those that a {@link StoreReader} has read. Only one call may run at a time. */
export interface StoreWriter<State> {
  /** Appends a record. `state` is the state after that record. */
  readonly write: (nextRecord: SealedRecord, state: State, options: WriteOptions) => Promise<WriteResult>
  /** Waits while the last record is the claim of another process. */
  readonly awaitClaim: () => Promise<RaceResult>
  /** Asks other writers to wait for the next record of this process. */
  readonly claim: () => Promise<RaceResult>
  /** Whether a change that has failed may still be stored, because its index is free. */
  readonly isInDoubt: () => boolean
  /** Appends a fence, if a change is in doubt. */
  readonly fence: () => Promise<RaceResult>
  /** Returns how long a new claim asks the other processes to wait. */
  readonly claimMs: () => number
  /** Makes the next claims long enough for work of this duration. */
  readonly expectWork: (tookMs: number) => void
  /** Returns the last record if this process has written it. */
  readonly ownLastRecord: () => LastRecord | null
  /** Appends an empty record if the last one is of this process, and `isNeeded`. It never rejects. */
  readonly appendEmptyIf: (isNeeded: (record: LastRecord) => boolean) => Promise<void>
}

/** Whether the error speaks of a full store. Such a store refuses large records too, but parts would not help. */
function soundsFull(error: unknown): boolean {
  const { code, message } = Object((Object(error) as Error).cause) as Readonly<Record<string, unknown>>
  return isStoreFull(error) || /full|ENOSPC|no space|EDQUOT|\bOOM\b/i.test(`${String(code)} ${String(message)}`)
}

/** MariaDB cuts the connection after a record that is too large, so the first read may fail too. */
const readWithRetry = async ({ readToEnd }: Pick<StoreReader<unknown>, 'readToEnd'>) =>
  await readToEnd().catch(readToEnd)

/** What the functions of one writer share. */
interface WriterState<State> {
  readonly Refusal: Block['Refusal']
  readonly store: PartedStore
  readonly reader: StoreReader<State>
  readonly doubt: WriteDoubt
  /** The tags of the record that this process has last tried to store, and of its own record before that one. */
  ownTags: readonly string[]
  /** How many large records in a row the store has refused, although it took a small one after each. */
  sizeRefusals: number
  /** How long the next claim asks the other processes to wait. */
  claimMs: number
}

function ownLastRecord<State>({ reader, ownTags }: WriterState<State>): LastRecord | null {
  const lastRecord = reader.last()
  const isOwn = lastRecord !== null && ownTags.includes(lastRecord.position.tag)
  return isOwn ? lastRecord : null
}

/** An append has thrown, and a read shows no record at its index. That record may still arrive. */
interface Failure {
  readonly result: 'failed'
  readonly error: unknown
  readonly hasOtherRecords: boolean
}

/** The store has refused an append, and no snapshot says whose record had the index. A driver may have sent it twice. */
interface Unknown {
  readonly result: 'unknown'
}

/** Whether a read has shown another record at the index of this one, even if that read has failed afterwards. */
function isOvertaken<State>({ reader }: WriterState<State>, { index, position }: SealedRecord): boolean {
  const tagAtIndex = reader.tagOfFirstNewRecord(index)
  return tagAtIndex !== undefined && tagAtIndex !== position.tag
}

/** Appends a record. Unless the store acknowledges it, a read shows whose record has the index. */
async function append<State>(
  writer: WriterState<State>,
  nextRecord: SealedRecord,
  state: State,
): Promise<{ readonly result: RaceResult } | Failure | Unknown> {
  const { Refusal, store, reader, doubt } = writer
  const isOversized = store.isOversized(nextRecord.record)
  // After this append, the last record may be the new one or still the earlier one. Both must count as our own.
  const earlierTag = ownLastRecord(writer)?.position.tag ?? nextRecord.position.tag
  writer.ownTags = [earlierTag, nextRecord.position.tag]

  const [outcome] = await Promise.allSettled([store.append(nextRecord)])
  const isAcknowledged = outcome.status === 'fulfilled' && outcome.value
  if (isAcknowledged) {
    doubt.acknowledged()
    reader.applyOwnRecord(nextRecord, state)
    return { result: 'done' }
  }
  // An append that has thrown may still be stored later. That matters only if its record changes the state.
  const changesState = state !== reader.state()
  if (outcome.status === 'rejected' && changesState) doubt.appendFailed(nextRecord.index, outcome.reason)

  const read = isOversized ? readWithRetry(reader) : reader.readToEnd()
  const newRecords = await read.catch((cause: unknown) => {
    // Any other code, such as that of a wrong unlock key, tells the caller that its change has had no effect.
    const isRefused = outcome.status === 'rejected' && isRefusedWrite(outcome.reason)
    if (errorCodeOf(cause) === 'STORE_FAILED' || isRefused || isOvertaken(writer, nextRecord)) throw cause
    const error = new Refusal(
      'STORE_FAILED',
      'store.append has not confirmed the change, and the later records cannot be opened, so the change may be stored; fix the cause, and check the state before you repeat it',
      { cause },
    )
    if (changesState) doubt.appendFailed(nextRecord.index, error)
    throw error
  })
  const recordAtIndex = newRecords.find(({ index }) => index === nextRecord.index)
  const hasOtherRecords = newRecords.length > 0
  const listedTag = hasOtherRecords ? tagOfTrimmed(lastPositionOf(reader), nextRecord.index) : undefined
  const tagAtIndex = recordAtIndex === undefined ? listedTag : tagOf(recordAtIndex)
  if (tagAtIndex !== undefined) return { result: tagAtIndex === nextRecord.position.tag ? 'done' : 'overtaken' }
  if (outcome.status === 'rejected') return { result: 'failed', error: outcome.reason, hasOtherRecords }
  if (hasOtherRecords) return { result: 'unknown' }
  throw new Refusal(
    'STORE_FAILED',
    'store.append has refused the next index, but store.read shows no record there; store.read must return every stored record',
  )
}

/** Appends a record without events. With a time, that record is a claim. */
async function writeEmpty<State>(writer: WriterState<State>, claimedMs?: number): Promise<RaceResult> {
  const { reader } = writer
  const attempt = await append(writer, sealEvents(lastPositionOf(reader), '[]', claimedMs), reader.state())
  if (attempt.result === 'failed') throw attempt.error
  // An empty record does no harm if it is stored twice.
  return attempt.result === 'unknown' ? 'overtaken' : attempt.result
}

/** A record that may be stored must not be written again, because its events would then count twice. */
function settleUnknown<State>({ Refusal, doubt }: WriterState<State>, { index }: SealedRecord): RaceResult {
  // The first record only creates the state, and the store has a state now.
  if (index === 0) return 'overtaken'
  const error = new Refusal(
    'STORE_FAILED',
    'store.append has answered so late that its index is trimmed, so the change may be stored; check the state before you repeat it',
  )
  doubt.appendFailed(index, error)
  throw error
}

/**
 * A store may refuse a record for its size, with an error that does not say so. It has done that if it takes a small
 * claim at the same index. That claim is also the fence which makes another attempt safe.
 */
async function wasTooLarge<State>(writer: WriterState<State>, { error, hasOtherRecords }: Failure): Promise<boolean> {
  if (hasOtherRecords || soundsFull(error)) return false
  const result = await writeEmpty(writer, writer.claimMs).catch((probeError: unknown) => {
    // The record that has overtaken the claim may be the large one, so no error may say that nothing is stored.
    throw errorCodeOf(probeError) === 'STORE_FAILED' ? probeError : error
  })
  return result === 'done'
}

/** Appends a record. If several in a row are too large, all further ones are split into parts. */
async function write<State>(
  writer: WriterState<State>,
  nextRecord: SealedRecord,
  state: State,
  { probesSizeLimit }: WriteOptions,
): Promise<WriteResult> {
  const isOversized = writer.store.isOversized(nextRecord.record)
  // Only refusals in a row count. So any other outcome of a large record leaves the count at 0.
  const earlierRefusals = writer.sizeRefusals
  if (isOversized) writer.sizeRefusals = 0

  const attempt = await append(writer, nextRecord, state)
  if (attempt.result === 'unknown') return settleUnknown(writer, nextRecord)
  if (attempt.result !== 'failed') return attempt.result
  // A store that names the reason needs no probe. The first record of a state has no second attempt.
  if (isOversized && nextRecord.index > 0 && isRecordTooLarge(attempt.error)) {
    writer.store.useParts()
    return 'too-large'
  }
  const isTooLarge = probesSizeLimit && isOversized && (await wasTooLarge(writer, attempt))
  if (!isTooLarge) throw attempt.error

  writer.sizeRefusals = earlierRefusals + 1
  if (writer.sizeRefusals >= REFUSALS_BEFORE_PARTS) writer.store.useParts()
  return 'too-large'
}

/** Waits while the last record is the claim of another process. */
async function awaitClaim<State>(writer: WriterState<State>): Promise<RaceResult> {
  const { reader } = writer
  const lastRecord = reader.last()
  if (lastRecord?.claimMs === undefined || ownLastRecord(writer) !== null) return 'done'
  const claimEndsAt = lastRecord.seenAt + Math.min(lastRecord.claimMs, MAX_CLAIM_MS)
  for (let pauseMs = 1; performance.now() < claimEndsAt; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    await pause(pauseMs)
    const newRecords = await reader.readToEnd()
    if (newRecords.length > 0) return 'overtaken'
  }
  return 'done'
}

/** Like {@link writeEmpty}, but waits for the claim of another process first. */
async function writeEmptyInTurn<State>(writer: WriterState<State>, claimedMs?: number): Promise<RaceResult> {
  const waitResult = await awaitClaim(writer)
  if (waitResult !== 'done') return waitResult
  return await writeEmpty(writer, claimedMs)
}

export function createStoreWriter<State>(
  { Refusal, emit }: Block,
  store: PartedStore,
  reader: StoreReader<State>,
): StoreWriter<State> {
  const doubt = createWriteDoubt(reader, emit)
  const writer: WriterState<State> = {
    Refusal,
    store,
    reader,
    doubt,
    ownTags: [],
    sizeRefusals: 0,
    claimMs: MIN_CLAIM_MS,
  }
  const holdsClaim = (): boolean => ownLastRecord(writer)?.claimMs !== undefined

  return {
    write: async (nextRecord, state, options) =>
      await write(writer, nextRecord, state, options).catch((error: unknown) => {
        doubt.callFailed(nextRecord.index)
        throw error
      }),
    awaitClaim: () => awaitClaim(writer),
    claim: async () => (holdsClaim() ? 'done' : await writeEmptyInTurn(writer, writer.claimMs)),
    isInDoubt: doubt.isOpen,
    fence: async () => (doubt.isOpen() ? await writeEmptyInTurn(writer) : 'done'),
    claimMs: () => writer.claimMs,
    expectWork: (tookMs) => {
      writer.claimMs = Math.min(MAX_CLAIM_MS, MIN_CLAIM_MS + 2 * Math.round(tookMs))
    },
    ownLastRecord: () => ownLastRecord(writer),
    appendEmptyIf: async (isNeeded) => {
      const lastRecord = ownLastRecord(writer)
      if (lastRecord !== null && isNeeded(lastRecord) && !reader.isFailing())
        await writeEmpty(writer).catch(() => undefined)
    },
  }
}
