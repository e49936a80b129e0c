// Gives a Raft library its storage on top of an encrypted log. Each write goes to the log first, and to the copy in
// memory only when it is durable. So a node never reads, or tells its peers, anything that a crash could take back.

import { checkWholeNumber, createSerialQueue, handOver, lendFields, type SerialQueue } from '@leastwise/base'
import { checkCompaction, checkFrom, checkInstalled } from '@leastwise/raftlog/contract/append-rules.ts'
import type {
  OpenRaftStorage,
  RaftEntry,
  RaftHardState,
  RaftSnapshot,
} from '@leastwise/raftlog/contract/raft-storage-types.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Snapshot } from '@leastwise/raftlog/entry.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import { EntryCache } from './entry-cache.ts'
import {
  type CopiedUpdate,
  checkUpdate,
  copyEntry,
  copyUpdate,
  groupForAppends,
  isPrefixOfLog,
  stateUpTo,
} from './raft-update.ts'

/**
 * Creates the storage of a Raft node on top of an open log. The storage owns the log from then on: write entries, hard
 * states and snapshots only through the storage.
 */
export async function createRaftStorage(log: SealedLog): Promise<Omit<OpenRaftStorage, 'lock'>> {
  return await createWatchedRaftStorage(log, () => undefined)
}

/** @param onOtherData - Gets the index of a committed entry that `save` has skipped although its data differs. */
export async function createWatchedRaftStorage(
  log: SealedLog,
  onOtherData: (index: number) => void,
): Promise<Omit<OpenRaftStorage, 'lock'>> {
  const durable = await loadDurableCopy(log)
  const order = createWriteOrder()

  const saveUpdate = async (update: CopiedUpdate): Promise<void> => {
    const newEntries = checkUpdate(update, storage, durable)
    const skippedEntries = update.entries.slice(0, update.entries.length - newEntries.length)
    const differingEntry = skippedEntries.find((entry) => durable.entries.hasOtherData(entry))
    if (differingEntry !== undefined && update.snapshot === null) onOtherData(differingEntry.index)
    await writeUpdate(log, durable, { ...update, entries: newEntries })
  }
  const close = async (): Promise<void> => {
    await order.afterSnapshot(log.close)
  }

  const storage: Omit<OpenRaftStorage, 'lock'> = {
    get hardState() {
      return hardStateOf(durable)
    },
    get snapshot() {
      return lendFields(durable.snapshot)
    },
    get firstIndex() {
      return durable.entries.firstIndex
    },
    get lastIndex() {
      return durable.entries.lastIndex
    },
    termAt: (index) => {
      checkWholeNumber('index', index)
      return durable.entries.termAt(index)
    },
    entries: (from, to = storage.lastIndex + 1, maxBytes = Number.POSITIVE_INFINITY) => {
      checkWholeNumber('from', from)
      checkWholeNumber('to', to)
      checkFrom(BigInt(from), BigInt(storage.firstIndex))
      return durable.entries.copyRange(from, to, maxBytes)
    },
    save: async (givenUpdate) => {
      const update = copyUpdate(givenUpdate)
      const inTurn = update.snapshot === null ? order.besideSnapshot : order.afterSnapshot
      await inTurn(async () => await saveUpdate(update))
    },
    truncate: async (from) => {
      checkWholeNumber('from', from)
      await order.afterSnapshot(async () => {
        if (log.truncate === undefined)
          throw new TypeError('storage.truncate: this log cannot drop entries; use a log in files or in memory')
        await log.truncate(BigInt(from))
        durable.entries.dropFrom(from)
      })
    },
    saveSnapshot: async (givenSnapshot) => {
      // The real term is that of the snapshot's entry, which is known only in the call's turn.
      const snapshot = copyEntry({ ...givenSnapshot, term: 0 })
      await saveOwnSnapshot(log, durable, order, snapshot)
    },
    compact: async (upTo) => {
      checkWholeNumber('upTo', upTo)
      await order.afterSnapshot(async () => {
        checkCompaction(BigInt(upTo), log.snapshotAt?.index ?? 0n)
        // Without a hard state, a log would keep the dropped files for reuse.
        if (log.state === null) await log.saveState({ term: 0n, vote: null, commit: 0n })
        await log.compact(BigInt(upTo))
        durable.entries.dropUpTo(upTo)
      })
    },
    close,
    [Symbol.asyncDispose]: close,
  }
  // A logger that gets the storage must not print the decrypted snapshot.
  return Object.defineProperty(storage, 'snapshot', { enumerable: false })
}

/** The copy in memory of what the log has durably stored. */
interface DurableCopy {
  snapshot: RaftSnapshot | null
  entries: EntryCache
  state: HardState | null
}

async function loadDurableCopy(log: SealedLog): Promise<DurableCopy> {
  const storedSnapshot = await log.loadSnapshot()
  const snapshot = storedSnapshot === null ? null : fromLog(storedSnapshot)
  const entries = new EntryCache(snapshot ?? { index: 0, term: 0 })
  for await (const batch of log.batches({ from: BigInt(entries.firstIndex) })) entries.put(batch.map(fromLog))
  return { snapshot, entries, state: log.state }
}

/** The entries in a snapshot count as committed, also if the stored hard state is older. */
function hardStateOf({ state, snapshot }: DurableCopy): RaftHardState {
  const commit = Math.max(Number(state?.commit ?? 0), snapshot?.index ?? 0)
  return { term: Number(state?.term ?? 0), vote: state?.vote ?? null, commit }
}

/**
 * Runs the writes in the order of their calls, with one exception: this node's own snapshot is written in the
 * background, and entries and hard states pass it. A leader's heartbeats wait for those.
 */
interface WriteOrder {
  /** Runs a write after all earlier ones, except for a snapshot in the background. */
  readonly besideSnapshot: SerialQueue
  /** Runs a write after all earlier ones. */
  readonly afterSnapshot: SerialQueue
  readonly setSnapshotWrite: (write: Promise<void>) => void
}

function createWriteOrder(): WriteOrder {
  const queue = createSerialQueue()
  let snapshotEnded = Promise.resolve()
  return {
    besideSnapshot: queue,
    afterSnapshot: async (write) =>
      await queue(async () => {
        await snapshotEnded
        return await write()
      }),
    setSnapshotWrite: (write) => {
      snapshotEnded = write.catch(() => undefined)
    },
  }
}

/** Stores the leader's snapshot in place of the entries that it covers, and keeps the later ones. */
async function replacePrefix(
  log: SealedLog,
  durable: DurableCopy,
  snapshot: RaftSnapshot,
  state: HardState | null,
): Promise<void> {
  checkInstalled(toLog(snapshot), log.snapshotAt?.index ?? 0n, durable.state?.commit ?? 0n)
  // The term and the vote come first, so that no crash leaves the snapshot without them.
  const { state: stateAtSnapshot } = stateUpTo(state, snapshot.index)
  if (stateAtSnapshot !== undefined) await log.saveState(stateAtSnapshot)
  durable.state = log.state
  await log.saveSnapshot(toLog(snapshot))
  durable.snapshot = snapshot
  await log.compact(BigInt(snapshot.index))
  durable.entries.dropUpTo(snapshot.index)
}

async function replaceLog(
  log: SealedLog,
  durable: DurableCopy,
  snapshot: RaftSnapshot,
  state: HardState | null,
): Promise<void> {
  await log.installSnapshot(toLog(snapshot), stateUpTo(state, snapshot.index))
  durable.snapshot = snapshot
  durable.state = log.state
  durable.entries = new EntryCache(snapshot)
}

/** Writes a checked update: first the leader's snapshot, and then the new entries. */
async function writeUpdate(log: SealedLog, durable: DurableCopy, update: CopiedUpdate): Promise<void> {
  const { snapshot, entries, state } = update
  if (snapshot !== null) {
    const replace = isPrefixOfLog(snapshot, durable.entries) ? replacePrefix : replaceLog
    await replace(log, durable, snapshot, state)
  }
  const hasOnlyState = state !== null && entries.length === 0
  if (hasOnlyState && (snapshot === null || state.commit > snapshot.index)) await log.saveState(state)
  await appendAll(log, entries, state)
  durable.state = log.state
  durable.entries.put(entries)
}

/** Queues all appends at once. Each carries the hard state, because a crash may keep only the first ones. */
async function appendAll(log: SealedLog, entries: readonly RaftEntry[], state: HardState | null): Promise<void> {
  const appends = groupForAppends(entries).map(async (group) => {
    const [{ index, term }] = group
    const lastIndex = index + group.length - 1
    const payloads = group.map(({ data }) => data)
    await log.append(payloads, { at: BigInt(index), term: BigInt(term), ...stateUpTo(state, lastIndex) })
  })
  await Promise.all(appends)
}

async function saveOwnSnapshot(
  log: SealedLog,
  durable: DurableCopy,
  order: WriteOrder,
  { index, data }: Pick<RaftSnapshot, 'data' | 'index'>,
): Promise<void> {
  let written = Promise.resolve()
  await order.afterSnapshot(async () => {
    const { entries } = durable
    const term = entries.termAt(index)
    if (term === null)
      throw new RangeError(`snapshot index must be between ${entries.firstIndex - 1} and ${entries.lastIndex}`)
    const snapshot = { index, term, data }
    written = log.saveSnapshot(toLog(snapshot)).then(() => {
      durable.snapshot = snapshot
    })
    order.setSnapshotWrite(written)
    // Nothing may pass the snapshot of an uncommitted entry, because a later update could replace that entry.
    const isCommitted = index <= hardStateOf(durable).commit
    if (!isCommitted) await written
  })
  await written
}

const fromLog = ({ index, term, data }: Snapshot): RaftEntry => ({ index: Number(index), term: Number(term), data })
const toLog = ({ index, term, data }: RaftSnapshot): Snapshot =>
  handOver({ index: BigInt(index), term: BigInt(term), data })
