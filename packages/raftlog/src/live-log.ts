import { createSerialQueue } from '@leastwise/base'
import {
  checkAt,
  checkCompaction,
  checkEntries,
  checkInstalled,
  checkSnapshot,
  checkState,
  checkTerm,
  closedLog,
} from './append-rules.ts'
import { commitLoop, type Queued } from './commit-loop.ts'
import type { Snapshot } from './entry.ts'
import { RaftLogError } from './errors.ts'
import type { LogContext } from './files/log-context.ts'
import type { SealedFile } from './files/sealed-file.ts'
import type { Segments } from './files/segments.ts'
import { publishSnapshot, readNewest, sealSnapshot, writeSnapshot } from './files/snapshot-file.ts'
import { snapshotName } from './format/file-names.ts'
import { type KeptSnapshot, keyChange } from './key-change.ts'
import { checkLock, isClear } from './keys/key-wrapper.ts'
import { logReads } from './log-reads.ts'
import type { KeyWrapper } from './ports.ts'
import type { AppendOptions, Repair, RotationOptions, SealedLog } from './sealed-log.ts'

/** Options of {@link liveLog}. */
export interface LiveLogParts {
  readonly log: LogContext
  readonly segments: Segments
  readonly snapshot: KeptSnapshot | null
  readonly repair: Repair | null
  readonly turn: () => Promise<void>
  readonly unlock: () => Promise<void>
}

/** Implements {@link SealedLog} on verified segments. It validates the arguments of calls, and orders the calls. */
export function liveLog({ log, segments, snapshot: found, repair, turn, unlock }: LiveLogParts): SealedLog {
  const maintain = createSerialQueue()
  const loop = commitLoop({ nextIndex: segments.last().index + 1n, turn, commit: segments.commit })
  let kept = found
  // The terms and the hard state that the log will have when all queued writes are durable.
  const queued = segments.terms.copy()
  let queuedState = segments.state()
  // The last index that a snapshot covers. A snapshot that is still being written counts too.
  let covered = found?.at.index ?? 0n
  let installing: Promise<unknown> | null = null
  let closing: Promise<void> | null = null
  let nextRotation: Promise<void> | null = null

  const check = (): void => {
    if (closing !== null) throw closedLog()
  }
  const checkWritable = (): void => {
    check()
    const failure = loop.failure()
    if (failure !== null) throw failure
  }
  // Waits until no snapshot is being installed. A write that is queued earlier would get an outdated index.
  const installed = async (): Promise<void> => {
    while (installing !== null) await installing
    checkWritable()
  }
  const keepSnapshot: SealedLog['saveSnapshot'] = async (snapshot) => {
    const checkIt = (): void => {
      const last = segments.last()
      checkSnapshot(snapshot, kept?.at.index ?? 1n, last.index, last.term)
    }
    checkIt()
    covered = snapshot.index
    const anchor = await loop.exclusive(segments.roll)
    let file: SealedFile
    try {
      // Check again, because an append that was queued earlier may have replaced entries.
      checkIt()
      file = await sealSnapshot(log, snapshot, anchor)
    } catch (error) {
      // The snapshot file does not have its final name yet. So the log continues as if there had been no call.
      covered = kept?.at.index ?? 0n
      throw error
    }
    const publish = async (): Promise<void> => {
      await publishSnapshot(file)
      const older = kept
      kept = { at: { index: snapshot.index, term: snapshot.term }, anchor: anchor.sequence }
      // The removal is not synced. If a crash brings the old snapshot back, the next opening of the log removes it.
      if (older !== null && older.at.index !== snapshot.index) await log.files.remove(snapshotName(older.at.index))
    }
    // Runs between two frames, so that a failure stops the log. After a failure it is unknown which snapshots the
    // directory lists.
    await loop.exclusive(publish).catch(async (error: unknown) => {
      await file.discard().catch(() => undefined)
      throw error
    })
  }

  const install: SealedLog['installSnapshot'] = async (snapshot, { state } = {}) => {
    checkInstalled(snapshot, kept?.at.index ?? 0n, queuedState?.commit ?? 0n)
    if (state !== undefined) checkState(state, queuedState, snapshot.index)
    queuedState = state ?? queuedState
    const { index, term } = snapshot
    const older = kept
    await loop.exclusive(async () => {
      const gone = await segments.restart({ index, term }, queuedState, async (anchor) => {
        await writeSnapshot(log, snapshot, anchor)
        kept = { at: { index, term }, anchor: anchor.sequence }
      })
      for (const segment of gone) await log.files.remove(segment.name)
      if (older !== null) await log.files.remove(snapshotName(older.at.index))
      await log.files.syncDirectory()
    })
    covered = index
    queued.reset({ index, term })
    loop.skipTo(index + 1n)
  }

  const changeKey = keyChange({
    log,
    segments,
    loop,
    checkWritable,
    snapshot: {
      kept: () => kept,
      cover: (index) => {
        covered = index
      },
      keep: (snapshot) => {
        kept = snapshot
      },
    },
  })
  const rotate = async ({ snapshot, signal }: RotationOptions, wrapper?: KeyWrapper): Promise<void> => {
    const fromHost = async (atLeast: bigint): Promise<Snapshot | null> => {
      if (atLeast === 0n) return null
      const made = await snapshot(atLeast)
      const last = segments.last()
      // Refuse a snapshot before `atLeast`. It would leave an unlimited number of entries to encrypt again.
      checkSnapshot(made, atLeast, last.index, last.term)
      return made
    }
    await changeKey(fromHost, { signal, ...(wrapper === undefined ? {} : { wrapper }) })
  }

  const encryptAllAgain = async (wrapper: KeyWrapper): Promise<void> => {
    await changeKey(async () => await readNewest(log, () => kept?.at ?? null), { wrapper, isWhole: true })
  }

  const close = async (): Promise<void> => {
    try {
      await maintain(loop.drained)
      if (loop.failure() === null)
        await segments.end().catch((error: unknown) => {
          // A program may remove the directory before it closes the log. `close` loses no entry then, so it succeeds.
          if (!(error instanceof RaftLogError && error.code === 'LOG_MISSING')) throw error
        })
    } finally {
      log.keys.close()
      await segments.close().finally(unlock)
    }
  }

  const add = (entries: readonly Uint8Array[], { term, at, state }: Omit<AppendOptions, 'signal'>): Queued => {
    const { index: last, term: lastTerm } = queued.last()
    const first = at ?? last + 1n
    if (at !== undefined) checkAt(at, { snapshot: covered, commit: queuedState?.commit ?? 0n, last })
    const chosen = term ?? (lastTerm === 0n ? 1n : lastTerm)
    checkTerm(chosen, at === undefined ? lastTerm : (queued.at(at - 1n) ?? 0n))
    const count = BigInt(entries.length)
    if (state !== undefined) checkState(state, queuedState, first + count - 1n)
    queuedState = state ?? queuedState
    queued.put(first, chosen, count)
    return loop.append(entries, chosen, { at, state })
  }

  return {
    get firstIndex() {
      return segments.firstIndex()
    },
    get lastIndex() {
      return segments.last().index
    },
    get lastTerm() {
      return segments.last().term
    },
    get state() {
      return segments.state()
    },
    get snapshotAt() {
      return kept?.at ?? null
    },
    get rotating() {
      return log.keys.state().phase === 'rotating'
    },
    get hasPublicLock() {
      return log.keys.wrapper().isPublic === true
    },
    repair,
    append: async (entries, options = {}) => {
      checkWritable()
      options.signal?.throwIfAborted()
      checkEntries(entries)
      let own = entries
      if (installing !== null) {
        own = entries.map((data) => new Uint8Array(data))
        await installed()
      }
      const { first, last, durable } = add(own, options)
      await durable
      return { first, last }
    },
    saveState: async (state) => {
      checkWritable()
      if (installing !== null) await installed()
      checkState(state, queuedState, queued.last().index)
      queuedState = state
      await loop.append([], queued.last().term, { state }).durable
    },
    ...logReads(segments, () => kept?.at ?? null, check),
    installSnapshot: async (snapshot, options) => {
      checkWritable()
      await maintain(async () => {
        const running = install(snapshot, options).finally(() => {
          installing = null
        })
        installing = running.catch(() => undefined)
        await running
      })
    },
    saveSnapshot: async (snapshot) => {
      checkWritable()
      await maintain(async () => {
        await keepSnapshot(snapshot)
      })
    },
    loadSnapshot: async () => {
      check()
      // This call bypasses the `maintain` queue. A running rotation may wait for a snapshot from the application, and
      // the application may call `loadSnapshot` to make that snapshot.
      return await readNewest(log, () => kept?.at ?? null)
    },
    compact: async (upTo) => {
      checkWritable()
      await maintain(async () => {
        checkCompaction(upTo, kept?.at.index ?? 0n)
        const anchor = kept?.anchor ?? 0n
        await loop.exclusive(async () => {
          await segments.drop((segment, reach) => reach <= upTo + 1n && segment.header.sequence < anchor)
        })
      })
    },
    rotateDek: async (options) => {
      checkWritable()
      // Share a rotation that has not started yet. A running rotation cannot be shared, because it may already have
      // taken its snapshot.
      nextRotation ??= maintain(async () => {
        nextRotation = null
        await rotate(options)
      })
      await nextRotation
    },
    rewrap: async (wrapper) => {
      checkWritable()
      checkLock(wrapper)
      await maintain(async () => {
        const wasOpen = isClear(log.keys.wrapper().id) && !isClear(wrapper.id)
        if (wasOpen || log.keys.state().phase === 'rotating') {
          await encryptAllAgain(wrapper)
          return
        }
        const key = await log.keys.rewrapped(wrapper)
        const refused = await key.save().finally(key.wipe)
        if (refused !== null) throw refused.refusal
      })
    },
    lock: async (wrapper, options?: RotationOptions) => {
      checkWritable()
      checkLock(wrapper)
      await maintain(async () => {
        await (options === undefined ? encryptAllAgain(wrapper) : rotate(options, wrapper))
      })
    },
    close: async () => {
      await (closing ??= close())
    },
    [Symbol.asyncDispose]: async () => {
      await (closing ??= close())
    },
  }
}
