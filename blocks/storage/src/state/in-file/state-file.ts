// Keeps the state of a block in one file: a snapshot, and then one line for each group of changes. The state in memory
// changes only after its write is durable. Nothing is appended behind an end that is unknown: the file is replaced
// then. `close` leaves only a snapshot.
//
// A failed write can leave three marks. Replacing the file clears all of them.
//
// - `end` is null: no record may be appended.
// - `isInDoubt`: a change that was reported as failed may be in the file.
// - `block.stateFile.mayBeUnflushed`: the file may have bytes that are readable, but not on the disk. This mark reaches
//   the next process through the lock of the directory, and a crash sets it too.

import { rm, stat } from 'node:fs/promises'
import { createNotifier, type Notifier } from '@leastwise/base/async/notifier.ts'
import { replaceAtomically, systemFileSteps } from '@leastwise/base/node/replace-atomically.ts'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import type { Block } from '../../block/open-block.ts'
import { isDiskFullError } from '../../directory/data-directory.ts'
import { isRefusedWrite } from '../../failures/failure-reason.ts'
import { createCommitQueue, createRewriteQueue, type Group, type GroupResult } from '../commits/group-commit.ts'
import {
  bytesUntilRetry,
  listSnapshot,
  MIN_GROWTH_BYTES,
  replay,
  stateOfSnapshot,
  warnIfLarge,
  warnOfSnapshot,
} from '../commits/snapshots.ts'
import type { BlockState, SnapshotItem, StateRules } from '../commits/state-types.ts'
import {
  createHeader,
  decodeStateFile,
  encodeRecord,
  encodeStateFile,
  type FileHeader,
  NEWEST_VERSIONS,
} from '../records/state-file-codec.ts'
import { appendDurably, cutBack, readIfPresent, renewIfUnflushed } from './state-file-io.ts'

/** The end of the file, where the next record goes. */
interface FileEnd {
  readonly header: FileHeader
  readonly records: number
  readonly bytes: number
  readonly snapshotBytes: number
  /** The size of the file at which the next snapshot is written. */
  readonly dueBytes: number
}

const endAfter = (header: FileHeader, records: number, bytes: number, snapshotBytes: number): FileEnd => ({
  header,
  records,
  bytes,
  snapshotBytes,
  dueBytes: 2 * snapshotBytes + MIN_GROWTH_BYTES,
})

/** An open state file. Only one turn at a time uses it. */
interface StateFile<State, Event> {
  readonly block: Block
  readonly rules: StateRules<State, Event>
  readonly path: string
  readonly changed: Notifier
  /** The state after all durable changes. */
  state: State
  /** Null while the end is unknown, as after a failed write. The next commit then replaces the file. */
  end: FileEnd | null
  /** Whether the file may hold a change that has failed. The next start would read that change. */
  isInDoubt: boolean
}

function publish<State, Event>(file: StateFile<State, Event>, state: State): void {
  file.state = state
  file.changed.notify()
}

/** Atomically replaces the file by one with a new file key, whose only record has these events. */
async function replaceFile<State, Event>(
  file: StateFile<State, Event>,
  events: readonly SnapshotItem<Event>[],
  wrapper: KeyWrapper | null,
): Promise<void> {
  const { block } = file
  const header = await createHeader(block, wrapper, NEWEST_VERSIONS[block.name])
  const { bytes, pieces } = await encodeStateFile(header, events)
  const temporaryPath = block.pathOf('state.tmp')
  await rm(temporaryPath, { force: true })
  const steps = systemFileSteps()
  // If a step before the rename fails, the former file still takes records. After it, a crash may leave either file.
  const rename: typeof steps.rename = async (from, to) => {
    file.end = null
    await steps.rename(from, to)
    file.isInDoubt = true
    block.stateFile.mayBeUnflushed = true
  }
  await replaceAtomically(file.path, temporaryPath, pieces, { ...steps, rename })
  file.end = endAfter(header, 1, bytes, bytes)
  file.isInDoubt = false
  block.stateFile.mayBeUnflushed = false
  warnIfLarge(block, bytes)
}

async function writeSnapshot<State, Event>(
  file: StateFile<State, Event>,
  state: State,
  wrapper = file.block.wrapper(),
): Promise<void> {
  const snapshot = await listSnapshot(file.rules, state)
  await replaceFile(file, snapshot, wrapper)
  // The state is published twice. The first call makes the change count at once. The second one forgets what the
  // snapshot leaves out, and computing that state can take several turns of the event loop.
  publish(file, state)
  publish(file, await stateOfSnapshot(file.rules, state, snapshot))
}

async function appendRecord<State, Event>(file: StateFile<State, Event>, end: FileEnd, json: string): Promise<FileEnd> {
  // The end is unknown until the append has succeeded.
  file.end = null
  const line = encodeRecord(end.header, end.records, json)
  try {
    await appendDurably(file.path, line)
  } catch (error) {
    // `cutBack` truncates the file to its former end.
    const isCutBack = await cutBack(file.path, end.bytes)
    if (!isCutBack) file.block.stateFile.mayBeUnflushed = true
    // On a full disk, the next change then needs room only for itself, and not for a snapshot.
    if (isCutBack && isDiskFullError(error)) file.end = end
    // Only a write that the disk has refused, as full, read-only or denied, counts as certainly not stored.
    file.isInDoubt = !isRefusedWrite(error)
    throw error
  }
  file.end = { ...end, records: end.records + 1, bytes: end.bytes + line.length }
  return file.end
}

/** Stores the events of a group of calls, and then a snapshot if one is due. */
async function commitGroup<State, Event>(file: StateFile<State, Event>, group: Group<State, Event>): Promise<void> {
  const { events, json, state } = group.decide(file.state)
  // A change without events still has to remove a failed change from the file.
  const settlesDoubt = file.isInDoubt && !group.onlyReads
  if (events.length === 0 && !settlesDoubt) return
  if (file.end === null) {
    await writeSnapshot(file, state)
    return
  }
  const { bytes, dueBytes, snapshotBytes } = await appendRecord(file, file.end, json)
  publish(file, state)
  if (bytes < dueBytes) return
  await writeSnapshot(file, state).catch((error: unknown) => {
    if (file.end !== null) file.end = { ...file.end, dueBytes: bytes + bytesUntilRetry(snapshotBytes) }
    warnOfSnapshot(file.block, error)
  })
}

async function createFile<State, Event>(file: StateFile<State, Event>): Promise<void> {
  file.block.checkMayCreate()
  const events = await file.rules.create()
  await replaceFile(file, events, file.block.wrapper())
  file.state = await replay(file.rules, file.state, events)
}

async function loadFile<State, Event>(file: StateFile<State, Event>, content: Buffer): Promise<void> {
  const { block, rules } = file
  const { header, records, isComplete } = await decodeStateFile(block, content)
  file.state = await replay(rules, file.state, records.flat())
  await rm(block.pathOf('state.tmp'), { force: true })
  // A file that may be unflushed is replaced by a copy of itself. If that fails, appending may be unsafe.
  const takesAppends = await renewIfUnflushed(block, content)
  // The snapshot is the line after the header, so it ends at the second LF.
  const snapshotBytes = content.indexOf('\n', header.line.length + 1)
  if (isComplete && takesAppends) file.end = endAfter(header, records.length, content.length, snapshotBytes)
  const hasFormerUnlockKey = header.wrapper !== block.wrapper()
  if (!hasFormerUnlockKey) return
  // The snapshot moves the file to the block's current unlock key.
  await writeSnapshot(file, file.state)
  block.keyChanged()
}

/** Whether somebody else may have written the file, such as a second machine, or an operator who restores a backup. */
async function hasOtherWriter<State, Event>({ block, path, end }: StateFile<State, Event>): Promise<boolean> {
  if (!block.hasLock()) return true
  const { size } = await stat(path)
  return end !== null && size !== end.bytes
}

/**
 * Leaves a file with one record, so that a copy without its end is refused. With more records, such a copy would look
 * like a crash in an append, and open as an older state.
 */
async function compactAtClose<State, Event>(file: StateFile<State, Event>): Promise<void> {
  if (file.end?.records === 1) return
  try {
    if (await hasOtherWriter(file)) return
    await replaceFile(file, await listSnapshot(file.rules, file.state), file.block.wrapper())
  } catch {
    // The disk may be full. The former file has each change, so `close` succeeds.
  }
}

/** Opens the file `NAME.state` of a block, or creates it. */
export async function openStateFile<State, Event>(
  block: Block,
  rules: StateRules<State, Event>,
): Promise<BlockState<State, Event>> {
  const file: StateFile<State, Event> = {
    block,
    rules,
    path: block.pathOf('state'),
    changed: createNotifier(),
    state: rules.initial,
    end: null,
    isInDoubt: false,
  }
  await block.inTurn(async () => {
    const content = await readIfPresent(block, file.path)
    if (content === null) await createFile(file)
    else await loadFile(file, content)
  })
  block.setLastWrite(async () => await compactAtClose(file))

  // Neither write needs another turn, because a file has no other writer to which they could lose a race.
  const commit = async (group: Group<State, Event>): Promise<GroupResult> => {
    await commitGroup(file, group)
    return 'done'
  }
  // A rewrite replaces the whole file, also without events, so that removed data leaves the disk.
  const rewrite = async ({ decide }: Group<State, Event>): Promise<GroupResult> => {
    const decision = decide(file.state)
    const hasAcceptedCall = decision.accepted > 0
    if (hasAcceptedCall || file.isInDoubt) await writeSnapshot(file, decision.state)
    return 'done'
  }
  const durableState = (): State => file.state
  const isInDoubt = (): boolean => file.isInDoubt
  const queueOptions = { block, inTurn: block.inTurn, evolve: rules.evolve, durableState, isInDoubt }
  return {
    ...createCommitQueue({ ...queueOptions, write: commit }),
    state: durableState,
    rewrite: createRewriteQueue({ ...queueOptions, write: rewrite }),
    listen: file.changed.listen,
    // No other process writes the file, so the state in memory is always current.
    currentUntil: () => Infinity,
    isInDoubt,
    rewrap: async (wrapper) => await writeSnapshot(file, file.state, wrapper),
  }
}
