import {
  BYTES,
  concatBytes,
  copyArgument,
  copyBytes,
  formatHex,
  handOver,
  limit,
  OBJECT,
  type Rules,
  readOptions,
} from '@leastwise/base'
import type { BackupHeader } from '@leastwise/raftlog/backup/backup-header.ts'
import { checkNoted } from '@leastwise/raftlog/backup/backup-part.ts'
import type { BackupAbout, BackupCompanion } from '@leastwise/raftlog/backup/part-bodies.ts'
import { type BackupStep, walkBackup } from '@leastwise/raftlog/backup/walk-backup.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Entry, Position } from '@leastwise/raftlog/entry.ts'
import { MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { SIGNAL, WRAPPER } from '@leastwise/raftlog/port-rules.ts'
import type { KeyWrapper, LogFiles } from '@leastwise/raftlog/ports.ts'
import { LOST_AND_FOUND, parseFileName } from '../files/file-names.ts'
import { putMark, RESTORE_MARK_NAME, takeMark } from '../files/restore-mark.ts'
import { createSealedLog, SEALED_LOG_PARTS, type SealedLogParts } from './file-log.ts'

/** Options of {@link restoreBackup}. */
export interface RestoreOptions {
  /** The key wrapper that decrypts the backup's key. */
  readonly wrapper: KeyWrapper
  /**
   * The options of the log to create. Its directory and key store must be empty, or be left from an interrupted
   * restore. `clusterId` must be that of the backup. With a different `logId`, the result is a new log that the
   * original's rollback anchor does not know.
   */
  readonly log: Omit<SealedLogParts, 'anchoring'>
  /**
   * The digest from the backup's receipt. A backup with another digest is refused. If others can encrypt a key for
   * `wrapper`, as with public age recipients, only the digest protects against a forged backup.
   */
  readonly digest?: Uint8Array
  readonly signal?: AbortSignal
}

const RESTORE_OPTIONS: Rules<RestoreOptions> = {
  wrapper: WRAPPER,
  log: OBJECT,
  digest: limit(BYTES),
  signal: SIGNAL,
}

/** The result of a restore: the backup's header and digest, and the data in it that is not part of the log. */
export interface RestoredBackup {
  readonly header: BackupHeader
  /**
   * The locked key ring of the original log, or null. It is only needed to read what remains of the original's files:
   * the restored log has new keys.
   */
  readonly ring: Uint8Array<ArrayBuffer> | null
  readonly companions: readonly BackupCompanion[]
  readonly digest: Uint8Array<ArrayBuffer>
}

// The maximum number of pending appends. It keeps the disk busy, and holds only a few parts in memory.
const MAX_WAITING = 4

/**
 * Checks that the directory is empty, or has the marker of an interrupted restore. In the second case, it removes the
 * log files of that restore.
 */
async function prepare(files: LogFiles): Promise<void> {
  const names = await files.list()
  const isOurs = names.includes(RESTORE_MARK_NAME)
  // Ignore the lock files, because this process has already locked the directory.
  const others = names.filter((name) => !/^LOCK(?:\.|$)/.test(name) && name !== LOST_AND_FOUND)
  if (!isOurs && others.length > 0) {
    throw new RaftLogError('LOG_EXISTS', 'the directory to restore into is not empty; give one that is')
  }
  for (const name of others) if (parseFileName(name) !== null) await files.remove(name)
}

/**
 * Wraps the files for the new log. `lock` does nothing, because the restore holds the lock. `list` hides the marker.
 */
const inside = (files: LogFiles): LogFiles => ({
  // A spread would lose the methods of a class.
  enter: files.enter.bind(files),
  create: files.create.bind(files),
  open: files.open.bind(files),
  truncate: files.truncate.bind(files),
  rename: files.rename.bind(files),
  remove: files.remove.bind(files),
  syncDirectory: files.syncDirectory.bind(files),
  ...(files.reuse && { reuse: files.reuse.bind(files) }),
  ...(files.renew && { renew: files.renew.bind(files) }),
  lock: () => Promise.resolve(() => Promise.resolve()),
  list: async () => (await files.list()).filter((name) => name !== RESTORE_MARK_NAME),
})

/** Splits entries into groups for `append`. Each group has one term, and stays within the limits of an append. */
function runsOf(entries: readonly Entry[]): readonly (readonly Entry[])[] {
  const runs: Entry[][] = []
  let size = 0
  for (const entry of entries) {
    const run = runs.at(-1)
    size += entry.data.length
    const fits = run?.[0]?.term === entry.term && run.length < MAX_FRAME_ENTRIES && size <= MAX_ENTRY_BYTES
    if (fits) run.push(entry)
    else {
      runs.push([entry])
      size = entry.data.length
    }
  }
  return runs
}

/** Writes the parts of a backup into a fresh log. */
function importer(log: SealedLog, { snapshot }: BackupHeader) {
  const pieces: Uint8Array[] = []
  const waiting: Promise<unknown>[] = []
  let isInstalled = snapshot === null
  const install = async (at: Position): Promise<void> => {
    await log.installSnapshot(handOver({ ...at, data: concatBytes(pieces.splice(0)) }))
    isInstalled = true
  }
  const settle = async (most: number): Promise<void> => {
    while (waiting.length > most) await waiting.shift()
  }
  return {
    take: async (step: BackupStep): Promise<void> => {
      if (step.kind === 'snapshot') pieces.push(step.data)
      if (step.kind !== 'entries') return
      if (snapshot !== null && !isInstalled) await install(snapshot)
      for (const run of runsOf(step.entries)) {
        const appended = log.append(
          run.map(({ data }) => data),
          { term: run[0]?.term ?? 1n },
        )
        // `settle` awaits this promise later. Until then, a failure must not be an unhandled rejection.
        appended.catch(() => undefined)
        waiting.push(appended)
      }
      await settle(MAX_WAITING)
    },
    finish: async (about: BackupAbout | null): Promise<void> => {
      if (snapshot !== null && !isInstalled) await install(snapshot)
      await settle(0)
      if (about?.state != null) await log.saveState(about.state)
    },
  }
}

/**
 * Restores a backup as a new log in an empty directory, with a new data key.
 *
 * A marker file prevents the log from being opened until all data is durable and the whole backup is authenticated. If
 * the restore is interrupted, run it again.
 *
 * The restore does not use a rollback anchor. The original's anchor refuses the restored log as rolled back, until an
 * operator accepts it. A log with a new id needs a new anchor.
 *
 * A restored Raft node has lost the votes that it cast after the backup. Add it to its cluster as a new member.
 *
 * @throws {@link RaftLogError} `BACKUP_NOT_AUTHENTIC` if the backup was changed or does not match `digest`; the marker
 *   file then stays. `LOG_EXISTS` if the directory is not empty, `LOG_FOREIGN` if the backup is of another cluster,
 *   `KEYS_WRONG`, `BACKUP_MALFORMED`, `BACKUP_TRUNCATED`, `RECORD_UNSUPPORTED_VERSION`, and the errors of
 *   `createSealedLog`.
 */
export async function restoreBackup(
  source: AsyncIterable<Uint8Array>,
  options: RestoreOptions,
): Promise<RestoredBackup> {
  const { wrapper, log, digest: givenDigest, signal } = readOptions('restoreBackup', options, RESTORE_OPTIONS)
  const parts = readOptions('restoreBackup: log', copyArgument(log), SEALED_LOG_PARTS)
  const noted = copyBytes(givenDigest)
  const { files, suite, clusterId } = parts
  const steps = walkBackup(source, { suite, wrapper, signal })
  const companions: BackupCompanion[] = []
  let about: BackupAbout | null = null
  let digest: Uint8Array<ArrayBuffer> | null = null
  try {
    // Read the header first, which checks the key. A caller with a wrong key then changes nothing.
    const first = await steps.next()
    if (first.done === true || first.value.kind !== 'header') {
      throw new RaftLogError('BACKUP_TRUNCATED', 'the backup is empty; copy it again')
    }
    const { header } = first.value
    if (header.clusterId !== clusterId) {
      throw new RaftLogError('LOG_FOREIGN', 'the backup belongs to another cluster; give the cluster id of the backup')
    }
    await files.enter({ create: true })
    const unlock = await files.lock()
    try {
      await prepare(files)
      await putMark(files, `restoring backup ${formatHex(header.backupId)} of log ${header.logId}; restore it again\n`)
      const log = await createSealedLog({ ...parts, files: inside(files) })
      try {
        const into = importer(log, header)
        for await (const step of steps) {
          if (step.kind === 'about') about = step.about
          else if (step.kind === 'companion') companions.push(step.companion)
          else if (step.kind === 'end') digest = step.digest
          else await into.take(step)
        }
        await into.finish(about)
      } finally {
        await log.close()
      }
      if (digest === null) throw new RaftLogError('BACKUP_TRUNCATED', 'the end of the backup is missing; copy it again')
      checkNoted(digest, noted)
      await takeMark(files)
      return { header, ring: about?.ring ?? null, companions, digest }
    } finally {
      await unlock()
    }
  } finally {
    await steps.return()
  }
}
