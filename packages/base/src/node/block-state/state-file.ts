import { closeSync, constants, openSync, writeFile } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { createNotifier } from '../../async/notifier.ts'
import { errorCodeOf } from '../../errors/coded-errors.ts'
import { isRefusedWrite } from '../../errors/failure-reason.ts'
import type { KeyWrapper } from '../../ports.ts'
import type { Block } from '../block/open-block.ts'
import { isDiskFullError } from '../directory/data-directory.ts'
import { replaceAtomically, systemFileSteps } from '../directory/replace-atomically.ts'
import { DURABLE_WRITES_FLAG, hasModeBits, syncDescriptor, syncFile } from '../platform.ts'
import { callsOf, createGroupCommit, type Group } from './group-commit.ts'
import {
  bytesUntilRetry,
  listSnapshot,
  MIN_GROWTH_BYTES,
  replay,
  stateOfSnapshot,
  warnIfLarge,
  warnOfSnapshot,
} from './snapshots.ts'
import { createHeader, decodeStateFile, encodeRecord, encodeStateFile, type FileHeader } from './state-file-codec.ts'
import type { BlockState, SnapshotItem, StateRules } from './state-types.ts'

/** The end of the file, where the next record goes. */
interface FileEnd {
  readonly header: FileHeader
  readonly records: number
  readonly bytes: number
  readonly snapshotBytes: number
  /** The size of the file at which the next snapshot is written. */
  readonly dueBytes: number
}

/** Reads a state file, or returns null if it is missing. */
export async function readIfPresent({ name, Refusal }: Block, path: string): Promise<Buffer | null> {
  // A pipe in the place of the file must not block the reader.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
  const file = await open(path, flags).catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw errorCodeOf(error) === 'ELOOP'
      ? new Refusal('KEY_FILE_UNSAFE', `${name}.state is a symbolic link; put the file itself there`)
      : error
  })
  if (file === null) return null
  try {
    const found = await file.stat()
    if (!found.isFile() || hasModeBits(found, 0o077))
      throw new Refusal(
        'KEY_FILE_UNSAFE',
        `${name}.state is not a regular file that only this user can access; run chmod 600 on it`,
      )
    return await file.readFile()
  } finally {
    await file.close()
  }
}

/**
 * Opens the file for each record. A descriptor that stayed open would go on writing to a deleted file. Opening and
 * closing do not wait for the disk, and take less time than a call on the thread pool.
 */
async function appendDurably(path: string, line: string): Promise<void> {
  const file = openSync(
    path,
    constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW | constants.O_NONBLOCK | DURABLE_WRITES_FLAG,
  )
  try {
    await new Promise<void>((resolve, reject) =>
      writeFile(file, line, (error) => (error === null ? resolve() : reject(error))),
    )
    if (DURABLE_WRITES_FLAG === 0) await syncDescriptor(file)
  } finally {
    closeSync(file)
  }
}

/**
 * Removes what a failed append has left. Returns whether the file has its former end. Linux keeps the pages of a failed
 * write readable, but never writes them, and the next start would append behind them.
 */
async function cutBack(path: string, { bytes }: FileEnd): Promise<boolean> {
  try {
    const file = await open(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    await file
      .truncate(bytes)
      .then(async () => await syncFile(file))
      .finally(async () => await file.close())
    return true
  } catch {
    return false
  }
}

/**
 * Replaces the file by a copy of itself, if the last process has died or could not cut back. A flush is not enough,
 * because Linux takes the pages of a failed write for written. Returns whether records may be appended to the file.
 */
async function renewIfUnflushed(block: Block, content: Buffer): Promise<boolean> {
  if (!block.stateFile.mayBeUnflushed) return true
  try {
    await replaceAtomically(block.pathOf('state'), block.pathOf('state.tmp'), [content])
    block.stateFile.mayBeUnflushed = false
    return true
  } catch (error) {
    // A disk without room for the copy may still have room for an eviction.
    return isDiskFullError(error)
  }
}

const endAfter = (header: FileHeader, records: number, bytes: number, snapshotBytes: number): FileEnd => ({
  header,
  records,
  bytes,
  snapshotBytes,
  dueBytes: 2 * snapshotBytes + MIN_GROWTH_BYTES,
})

/** Opens the file `NAME.state` of a block, or creates it. */
export async function openStateFile<State, Event>(
  block: Block,
  rules: StateRules<State, Event>,
): Promise<BlockState<State, Event>> {
  const path = block.pathOf('state')
  const temporary = block.pathOf('state.tmp')
  let state = rules.initial
  /** Null while the end is unknown, as after a failed write. The next commit then replaces the file. */
  let end: FileEnd | null = null
  /** Whether the file may hold a change that has failed. The next start would read that change. */
  let isInDoubt = false
  const changed = createNotifier()
  const versionFor = (events: readonly SnapshotItem<Event>[]): number =>
    events.some((event) => !Buffer.isBuffer(event) && rules.needsVersion2?.(event) === true) ? 2 : 1
  const publish = (next: State): void => {
    state = next
    changed.notify()
  }

  const replace = async (
    events: readonly SnapshotItem<Event>[],
    wrapper: KeyWrapper | null,
    version = 1,
  ): Promise<void> => {
    const header = await createHeader(block, wrapper, Math.max(version, versionFor(events)))
    const pieces = await encodeStateFile(header, events)
    await rm(temporary, { force: true })
    const steps = systemFileSteps()
    // After an earlier failure, the former file still takes records.
    const rename: typeof steps.rename = async (from, to) => {
      end = null
      await steps.rename(from, to)
      isInDoubt = true
      block.stateFile.mayBeUnflushed = true
    }
    await replaceAtomically(path, temporary, pieces, { ...steps, rename })
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0)
    end = endAfter(header, 1, bytes, bytes)
    isInDoubt = false
    block.stateFile.mayBeUnflushed = false
    warnIfLarge(block, bytes)
  }
  const writeSnapshot = async (kept: State, wrapper = block.wrapper(), version = 1): Promise<void> => {
    const snapshot = await listSnapshot(rules, kept)
    await replace(snapshot, wrapper, version)
    publish(kept)
    publish(await stateOfSnapshot(rules, kept, snapshot))
  }
  const append = async (before: FileEnd, json: string): Promise<FileEnd> => {
    end = null
    const line = encodeRecord(before.header, before.records, json)
    await appendDurably(path, line).catch(async (error: unknown) => {
      const isCutBack = await cutBack(path, before)
      if (!isCutBack) block.stateFile.mayBeUnflushed = true
      // The next change then needs room only for itself, and not for a snapshot.
      if (isCutBack && isDiskFullError(error)) end = before
      isInDoubt = !isRefusedWrite(error)
      throw error
    })
    return (end = { ...before, records: before.records + 1, bytes: before.bytes + line.length })
  }
  const write = async ({ decide, onlyReads }: Group<State, Event>): Promise<void> => {
    const { events, json, state: next } = decide(state)
    if (events.length === 0 && (onlyReads || !isInDoubt)) return
    if (end === null || end.header.version < versionFor(events)) {
      // The snapshot alone may need only version 1. Each further such event would then replace the file again.
      await writeSnapshot(next, block.wrapper(), versionFor(events))
      return
    }
    const { bytes, dueBytes, snapshotBytes } = await append(end, json)
    publish(next)
    if (bytes < dueBytes) return
    await writeSnapshot(next).catch((error: unknown) => {
      end &&= { ...end, dueBytes: bytes + bytesUntilRetry(snapshotBytes) }
      warnOfSnapshot(block, error)
    })
  }

  await block.inTurn(async () => {
    const bytes = await readIfPresent(block, path)
    if (bytes === null) {
      const events = await rules.create()
      await replace(events, block.wrapper())
      state = await replay(rules, state, events)
      return
    }
    const { header, records, isComplete } = await decodeStateFile(block, bytes)
    state = await replay(rules, state, records.flat())
    await rm(temporary, { force: true })
    const takesAppends = await renewIfUnflushed(block, bytes)
    if (isComplete && takesAppends)
      end = endAfter(header, records.length, bytes.length, bytes.indexOf('\n', header.line.length + 1))
    if (header.wrapper !== block.wrapper()) await writeSnapshot(state).then(block.keyChanged)
  })

  const shared = { block, inTurn: block.inTurn, evolve: rules.evolve, durable: () => state, isInDoubt: () => isInDoubt }
  const commit = createGroupCommit({ ...shared, write: async (group) => await write(group).then(() => true) })
  const rewrite = async ({ decide }: Group<State, Event>): Promise<boolean> => {
    const decision = decide(state)
    if (decision.accepted > 0 || isInDoubt) await writeSnapshot(decision.state)
    return true
  }
  return {
    ...callsOf(block, commit),
    state: () => state,
    rewrite: createGroupCommit({ ...shared, write: rewrite, isRewrite: true }),
    listen: changed.listen,
    currentUntil: () => Infinity,
    isInDoubt: shared.isInDoubt,
    rewrap: async (wrapper) => await writeSnapshot(state, wrapper),
  }
}
