import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { INITIAL_CHAIN_HASH, nextChainHash, type Receipt } from '@leastwise/contract'
import type { SecretReportState } from '@leastwise/swarm'
import type { StatePart } from '../../state-part.ts'
import { type EndedTasks, endedTaskIds, noEndedTasks, withEndedTask, withoutEndedTask } from '../tasks/ended-tasks.ts'
import type { TaskEvent } from '../tasks/task-records.ts'
import {
  applySecretReport,
  doesReportAddInformation,
  hasAnyRefusal,
  heldSecretStateOf,
  holdsAnyVersion,
  type TaskSecretVersions,
} from './holdings.ts'

/** The record of which task got which version of a secret, and of the versions that each task has now. */
export interface ReceiptsState {
  /** The receipts in order. They are split into pages, so that a new receipt does not copy all others. */
  readonly pages: readonly (readonly Receipt[])[]
  /** The numbers of the oldest stored receipt and of the next receipt. */
  readonly first: number
  readonly next: number
  /** The hash of the receipt chain at the point just before the oldest stored receipt. */
  readonly before: string
  readonly tasks: ImmutableMap<TaskSecretVersions>
  /** The entries of `tasks` in which a node has refused a secret version. */
  readonly refusing: ImmutableMap<TaskSecretVersions>
  /** Tasks that are no longer in the task list but still hold a version of a secret. */
  readonly gone: EndedTasks
}

/** A version of a secret is granted to one task, or to all tasks that have the secret. */
interface GrantReceiptCommand {
  readonly type: 'grant'
  readonly secretId: string
  readonly secret: string
  readonly version: number
  readonly pinned: boolean
  /** Absent if the grant is for all tasks that have the secret. */
  readonly taskId?: string
  readonly nodeId?: string
  readonly now: number
}

/** A node's report about a secret that one of the node's tasks references. */
export interface NodeReportReceiptCommand
  extends Required<Pick<Receipt, 'nodeId' | 'secret' | 'secretId' | 'taskId' | 'version'>> {
  readonly type: 'report'
  readonly state: SecretReportState
  readonly pinned: boolean
  readonly nodeAt: number
  readonly reason: string
  /** The task is no longer in the task list. */
  readonly isRemoved: boolean
  readonly now: number
}

/**
 * A receipt about a node that reads a secret without a task. The caller has checked that the receipt is not a
 * duplicate.
 */
interface NodeReaderReceiptCommand {
  readonly type: 'note'
  readonly receipt: Omit<Receipt, 'number' | 'taskId'>
}

export type ReceiptCommand = GrantReceiptCommand | NodeReaderReceiptCommand | NodeReportReceiptCommand

export type ReceiptEvent =
  | { readonly type: 'receipt-noted'; readonly receipt: Omit<Receipt, 'number'> }
  /** The events `receipts-kept` and `holdings-kept` occur only in snapshots. */
  | {
      readonly type: 'receipts-kept'
      readonly first: number
      readonly before: string
      readonly receipts: readonly Receipt[]
    }
  | { readonly type: 'holdings-kept'; readonly holdings: TaskSecretVersions; readonly isGone: boolean }

/** How many receipts are kept. An operator who needs more must export the receipts. */
// Limit: receipts of secrets. Beyond it: the oldest is forgotten.
export const MAX_RECEIPTS = 50_000
/** The maximum number of removed tasks that are tracked until all their secrets are wiped. */
const MAX_TRACKED_REMOVED_TASKS = 10_000
const MAX_RECEIPT_REASON_CHARS = 200
/** The number of receipts in one event of a snapshot. */
const RECEIPTS_PER_EVENT = 1000
const RECEIPTS_PER_PAGE = 256

/**
 * Returns the key of a secret in a task's record. A task may have a secret twice: as a pinned version, and as the
 * current version.
 */
export const heldSecretKey = (secretId: string, pinned: boolean): string => (pinned ? `${secretId}.pinned` : secretId)

function withReceipt(book: ReceiptsState, receipt: Receipt): ReceiptsState {
  const { next, first } = book
  const last = next % RECEIPTS_PER_PAGE === 0 ? undefined : book.pages.at(-1)
  const pages = last === undefined ? [...book.pages, [receipt]] : book.pages.with(-1, last.concat(receipt))
  if (next - first < MAX_RECEIPTS) return { ...book, pages, next: next + 1 }
  const [oldest = []] = pages
  if (oldest.length > 1) pages[0] = oldest.slice(1)
  else pages.shift()
  const before = nextChainHash(book.before, JSON.stringify(oldest[0]))
  return { ...book, pages, next: next + 1, first: first + 1, before }
}

const isRemovedTask = ({ gone }: ReceiptsState, taskId: string): boolean => lookUpEntry(gone.places, taskId) !== null

function withoutTaskSecretVersions(book: ReceiptsState, taskId: string): ReceiptsState {
  const [tasks, refusing] = [withoutEntry(book.tasks, taskId), withoutEntry(book.refusing, taskId)]
  return { ...book, tasks, refusing, gone: withoutEndedTask(book.gone, taskId) }
}

const withTaskSecretVersions = (book: ReceiptsState, task: TaskSecretVersions): ReceiptsState => ({
  ...book,
  tasks: withEntry(book.tasks, task.taskId, task),
  refusing: hasAnyRefusal(task)
    ? withEntry(book.refusing, task.taskId, task)
    : withoutEntry(book.refusing, task.taskId),
})

function updateHeldVersions(book: ReceiptsState, receipt: Omit<Receipt, 'number'>): ReceiptsState {
  const { taskId, nodeId, state } = receipt
  if (state === 'granted' || taskId === undefined || nodeId === undefined) return book
  const before = lookUpEntry(book.tasks, taskId)
  const [holdings, key] = [
    before?.nodeId === nodeId ? before : { taskId, nodeId, secrets: {} },
    heldSecretKey(receipt.secretId, receipt.pinned === true),
  ]
  const holding = applySecretReport(heldSecretStateOf(holdings, key), state, receipt)
  const task = { ...holdings, secrets: { ...holdings.secrets, [key]: holding } }
  if (isRemovedTask(book, taskId) && !holdsAnyVersion(task)) return withoutTaskSecretVersions(book, taskId)
  return withTaskSecretVersions(book, task)
}

/**
 * Handles a task that was removed from the task list. The record of the task's secret versions is kept until the node
 * reports that these versions were wiped.
 */
function applyTaskRemovalToReceipts(book: ReceiptsState, taskId: string): ReceiptsState {
  const holdings = lookUpEntry(book.tasks, taskId)
  if (holdings === null) return book
  if (!holdsAnyVersion(holdings)) return withoutTaskSecretVersions(book, taskId)
  const gone = withEndedTask(book.gone, taskId)
  const [oldest] = gone.places.size > MAX_TRACKED_REMOVED_TASKS ? endedTaskIds(gone) : []
  return oldest === undefined ? { ...book, gone } : withoutTaskSecretVersions({ ...book, gone }, oldest)
}

/** Updates the receipts state when tasks are removed from the task list, or when their node is removed. */
export function applyTaskEventToReceipts(
  book: ReceiptsState,
  event: TaskEvent,
  taskIdsOfNode: () => Iterable<string>,
): ReceiptsState {
  switch (event.type) {
    case 'task-removed':
      return applyTaskRemovalToReceipts(book, event.id)
    case 'ended-forgotten':
      return event.ids.reduce(applyTaskRemovalToReceipts, book)
    case 'node-forgotten': {
      const left = [...endedTaskIds(book.gone)].filter((id) => lookUpEntry(book.tasks, id)?.nodeId === event.nodeId)
      return [...taskIdsOfNode(), ...left].reduce(withoutTaskSecretVersions, book)
    }
    case 'history-set':
    case 'task-created':
    case 'task-reported':
    case 'task-unwanted':
    case 'past-identity-kept':
      return book
  }
}

export const receiptsStatePart: StatePart<ReceiptsState, ReceiptCommand, ReceiptEvent> = {
  initial: {
    pages: [],
    first: 1,
    next: 1,
    before: INITIAL_CHAIN_HASH,
    tasks: emptyImmutableMap(),
    refusing: emptyImmutableMap(),
    gone: noEndedTasks,
  },

  decide(book: ReceiptsState, command: ReceiptCommand): readonly ReceiptEvent[] {
    if (command.type === 'note') return [{ type: 'receipt-noted', receipt: command.receipt }]
    const { type, now: at, secretId, secret, version, pinned, taskId, nodeId } = command
    const what = { secretId, secret, version, ...(pinned ? { pinned } : {}) }
    const who = { ...(taskId === undefined ? {} : { taskId }), ...(nodeId === undefined ? {} : { nodeId }) }
    if (type === 'grant') return [{ type: 'receipt-noted', receipt: { at, state: 'granted', ...what, ...who } }]
    const { state, nodeAt, reason } = command
    const holdings = lookUpEntry(book.tasks, command.taskId)
    const holding = heldSecretStateOf(holdings?.nodeId === nodeId ? holdings : null, heldSecretKey(secretId, pinned))
    // For a removed task, only one kind of report is recorded: that a version which the task holds was wiped.
    if (command.isRemoved && !(state === 'wiped' && holding.held.some((one) => one.version === version))) return []
    if (!doesReportAddInformation(holding, state, version)) return []
    const why = reason === '' ? {} : { reason: reason.slice(0, MAX_RECEIPT_REASON_CHARS) }
    return [{ type: 'receipt-noted', receipt: { at, state, ...what, ...who, nodeAt, ...why } }]
  },

  evolve(book: ReceiptsState, event: ReceiptEvent): ReceiptsState {
    switch (event.type) {
      case 'receipt-noted':
        return updateHeldVersions(withReceipt(book, { number: book.next, ...event.receipt }), event.receipt)
      case 'receipts-kept': {
        const { first, before, receipts } = event
        const from = book.next === 1 ? { ...book, first, before, next: first } : book
        return receipts.reduce(withReceipt, from)
      }
      case 'holdings-kept': {
        const gone = event.isGone ? withEndedTask(book.gone, event.holdings.taskId) : book.gone
        return { ...withTaskSecretVersions(book, event.holdings), gone }
      }
    }
  },

  *history(book) {
    const { first, before } = book
    let receipts: Receipt[] = []
    for (const receipt of listStoredReceipts(book)) {
      receipts.push(receipt)
      if (receipts.length < RECEIPTS_PER_EVENT && receipt.number < book.next - 1) continue
      // Every event repeats `first` and `before`, but only the first event sets the start of the hash chain.
      yield { type: 'receipts-kept', first, before, receipts }
      receipts = []
    }
    for (const holdings of valuesOfMap(book.tasks))
      if (!isRemovedTask(book, holdings.taskId)) yield { type: 'holdings-kept', holdings, isGone: false }
    for (const id of endedTaskIds(book.gone)) {
      const holdings = lookUpEntry(book.tasks, id)
      if (holdings !== null) yield { type: 'holdings-kept', holdings, isGone: true }
    }
  },

  readers: { none: 'Receipts hold no part of a value.' },
  incidents: {
    breakIn: { unaffected: 'Receipts give no right. A hash from an earlier export reveals changes.' },
    restore: { unaffected: 'The numbers must have no gap. A hash from a later export reveals the loss.' },
    retirement: { unaffected: 'Receipts hold no part of a value.' },
  },

  kinds: {
    'receipt-noted': { effect: 'gives' },
    'receipts-kept': { effect: 'snapshot-only' },
    'holdings-kept': { effect: 'snapshot-only' },
  },
}

/** Yields the receipts, the oldest first. */
export function* listStoredReceipts({ pages }: ReceiptsState): Generator<Receipt, void, void> {
  for (const page of pages) yield* page
}
