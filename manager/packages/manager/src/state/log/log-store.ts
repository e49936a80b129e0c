import { createNotifier } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import {
  type LogStore as BareStore,
  checkEntrySize,
  type LogStoreRules,
  openLogStore as openBareStore,
  type ResumableStore,
} from '@leastwise/log/app-state/log-store.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { MAX_ENTRY_BYTES } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { createStateFollowFunction, type FollowState } from './follow.ts'
import { encodePlainData } from './plain-data.ts'
import { createBatchedNotify, createWatchFunction } from './state-changes.ts'

export { LOG_ENTRIES_BETWEEN_SNAPSHOTS, type StateChange } from '@leastwise/log/app-state/log-store.ts'

/** A state in an encrypted log, whose changes can be watched. */
export interface LogStore<State, Command, Event = unknown> extends BareStore<State, Command, Event> {
  /** Yields the durable state at once and after changes. Short-lived states may be skipped. */
  readonly watch: (options: { readonly signal: AbortSignal }) => AsyncGenerator<State, void, void>
  /** Like `watch`, for thousands of watchers. Each watcher gets only the changes that affect it. */
  readonly follow: FollowState<State>
}

/**
 * Encodes the events of one commit as an entry.
 *
 * @throws RaftLogError `ENTRY_TOO_LARGE`. Only this commit fails.
 */
export const encodeLogEntry = (events: readonly unknown[], maxBytes: number): Uint8Array =>
  checkEntrySize(encodePlainData(events), maxBytes, RaftLogError)

export const managerDiskFullError = (cause: unknown): Error =>
  new ClusterError('DISK_FULL', 'the disk of the manager is full; make room, and try again', { cause })

/**
 * Opens a manager's store on a log.
 *
 * @param onBroken - Is called when a write has failed. Until `resume`, the store serves its durable state and accepts no
 * writes.
 */
export async function openLogStore<State, Command, Event>(
  log: SealedLog,
  rules: Omit<LogStoreRules<State, Command, Event>, 'diskFullError' | 'encode'>,
  onBroken?: (error: Error) => void,
): Promise<LogStore<State, Command, Event> & ResumableStore> {
  const encode = (events: readonly Event[]): Uint8Array => encodeLogEntry(events, MAX_ENTRY_BYTES)
  const store = await openBareStore(log, { ...rules, encode, diskFullError: managerDiskFullError }, onBroken)
  const changed = createNotifier()
  store.onChange(createBatchedNotify(changed))
  return {
    ...store,
    watch: createWatchFunction(store.state, changed),
    follow: createStateFollowFunction(store.state, changed),
  }
}
