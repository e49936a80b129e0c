import { RaftLogError } from 'leastwise/raftlog'
import type { AppendHandle, KeyStore, LogFiles, WriteAhead } from 'leastwise/raftlog/parts'
import { seededRandom } from '../../../support/seeded-random.ts'

interface Inode {
  bytes: Uint8Array
  /** The content that is certainly on stable storage. */
  stable: Uint8Array
}

type NameChange = (names: Map<string, Inode>) => void

/** The effect of a crash on data that was written but not synced. */
export type Loss = 'dropped' | 'kept' | 'cut' | 'zeros' | 'patches'

export const LOSSES: readonly Loss[] = ['dropped', 'kept', 'cut', 'zeros', 'patches']

/** The kind of fault to inject, and the number of the writing call at which it happens (counted from 1). */
export interface Fault {
  readonly at: number
  readonly kind: 'crash' | 'full' | 'error'
}

/**
 * A disk in memory that tracks which data is on stable storage. It can crash at a chosen call, and all later writes
 * then fail. `afterCrash` returns the disk as a restarted machine might find it.
 */
export interface CrashDisk {
  readonly files: LogFiles
  readonly keys: KeyStore
  readonly calls: () => number
  readonly died: () => boolean
  readonly afterCrash: (loss: Loss, seed: number) => CrashDisk
  /** Contents by name, for tests that damage files. */
  readonly contents: ReadonlyMap<string, Inode>
  readonly put: (name: string, bytes: Uint8Array) => void
  readonly erase: (name: string) => void
  readonly ring: () => Uint8Array | null
}

/** The disk after a crash in the middle of a call. `heard` is what had been acknowledged to the caller by then. */
export interface Stop<Heard> {
  readonly at: number
  readonly loss: Loss
  readonly disk: CrashDisk
  readonly heard: Heard
}

/**
 * Runs `live` once, and returns the simulated crashes at each of its writing calls. The run itself continues after each
 * call, as if there had been no crash.
 */
export async function stopsIn<Heard>(
  stepBytes: number | undefined,
  live: (disk: CrashDisk) => Promise<unknown>,
  heard: () => Heard | Promise<Heard>,
  /** Returns the kinds of loss to simulate for a crash at call `at`, each with a random seed. */
  lossesAt: (at: number) => readonly (readonly [Loss, number])[],
): Promise<readonly Stop<Heard>[]> {
  const stops: Stop<Heard>[] = []
  const disk = crashDisk({ stepBytes }, null, async () => {
    const at = disk.calls()
    const found = lossesAt(at).map(([loss, seed]) => ({ at, loss, disk: disk.afterCrash(loss, seed) }))
    // Let the results of earlier calls reach the caller. This call and later calls have not returned yet.
    await new Promise<void>((done) => setImmediate(done))
    for (const each of found) stops.push({ ...each, heard: await heard() })
  })
  await live(disk)
  return stops
}

/** Returns the content of a file after a crash. Flushed bytes are safe, but later writes over them may be lost. */
function survivor({ bytes, stable }: Inode, loss: Loss, dice: (below: number) => number): Uint8Array {
  if (loss === 'kept') return bytes
  if (loss === 'dropped') return stable
  // If a truncation was not synced, either length is possible. Use the longer one.
  const found = new Uint8Array(Math.max(bytes.length, stable.length))
  found.set(stable)
  if (loss === 'zeros') return found
  let first = 0
  while (first < bytes.length && bytes[first] === stable[first]) first += 1
  if (loss === 'cut') {
    const until = first + dice(bytes.length - first)
    found.set(bytes.subarray(first, until), first)
    // An unfinished overwrite does not shorten the file. The rest keeps its old bytes.
    return found.subarray(0, Math.max(until, stable.length))
  }
  for (let at = first; at < bytes.length; at += 16) if (dice(2) === 0) found.set(bytes.subarray(at, at + 16), at)
  return found
}

export function crashDisk(
  start: {
    readonly names?: ReadonlyMap<string, Inode>
    readonly ring?: Uint8Array | null
    /** The number of zeros to preallocate. Without it, files are neither preallocated nor reused. */
    readonly stepBytes?: number | undefined
  } = {},
  fault: Fault | null = null,
  /** Called in the middle of each writing call. At that moment, `afterCrash` returns the result of a crash there. */
  inTheMiddle: (() => Promise<void>) | null = null,
): CrashDisk {
  const names = new Map(start.names)
  let stableNames = new Map(start.names)
  let pendingNames: NameChange[] = []
  let ring = start.ring ?? null
  let ringBeforeLastSave = ring
  let dyingSave = false
  let calls = 0
  let dead = false
  let locked = false

  /** Counts a writing call. Returns true if the machine crashes in the middle of this call. */
  const step = (): boolean => {
    if (dead) throw new RaftLogError('LOG_FAILED', 'the machine is off')
    calls += 1
    if (fault?.at !== calls) return false
    if (fault.kind === 'full') throw new RaftLogError('DISK_FULL', 'disk is full')
    if (fault.kind === 'error') throw new RaftLogError('LOG_FAILED', 'disk failed')
    dead = true
    return true
  }
  const middle = async (ends: boolean): Promise<void> => {
    if (ends) throw new RaftLogError('LOG_FAILED', 'the machine is off')
    await inTheMiddle?.()
  }
  const change = (apply: NameChange): void => {
    apply(names)
    pendingNames.push(apply)
  }

  const { stepBytes } = start

  /** Returns a handle that writes from the start of a file, and overwrites its existing content. */
  const writing = (inode: Inode): AppendHandle & { readonly ahead: WriteAhead } => {
    let at = 0
    const write = (added: Uint8Array): void => {
      const after = new Uint8Array(Math.max(inode.bytes.length, at + added.length))
      after.set(inode.bytes)
      after.set(added, at)
      inode.bytes = after
    }
    return {
      append: async (parts, zeros = 0) => {
        const ends = step()
        for (const part of parts) {
          write(part)
          at += part.length
        }
        write(new Uint8Array(zeros))
        await middle(ends)
      },
      sync: async () => {
        const { bytes } = inode
        await middle(step())
        inode.stable = bytes
      },
      close: async () => undefined,
      ahead: {
        stepBytes: stepBytes ?? 0,
        blockBytes: 64,
        fill: async () => {
          const ends = step()
          write(new Uint8Array(stepBytes ?? 0))
          await middle(ends)
        },
        cut: async () => {
          const ends = step()
          inode.bytes = inode.bytes.slice(0, at)
          await middle(ends)
          inode.stable = inode.bytes
        },
      },
    }
  }

  const files: LogFiles = {
    enter: async () => true,
    lock: async () => {
      if (locked) throw new RaftLogError('LOG_BUSY', 'log is held')
      locked = true
      return async () => {
        locked = false
      }
    },
    list: async () => [...names.keys()],
    create: async (name) => {
      const dying = step()
      const inode: Inode = { bytes: new Uint8Array(0), stable: new Uint8Array(0) }
      change((map) => map.set(name, inode))
      await middle(dying)
      const { ahead, ...rest } = writing(inode)
      return stepBytes === undefined ? rest : { ...rest, ahead }
    },
    ...(stepBytes === undefined
      ? {}
      : {
          reuse: async (name: string) => {
            const dying = step()
            const inode = names.get(name)
            if (inode === undefined) throw new RaftLogError('LOG_FAILED', `${name} is not there`)
            await middle(dying)
            return writing(inode)
          },
        }),
    open: async (name) => {
      const inode = names.get(name)
      if (inode === undefined) return null
      const { bytes } = inode
      let last = new Uint8Array(0)
      return {
        sizeBytes: bytes.length,
        read: async (offset, length) => {
          // As on a real disk, a result is valid only until the next read.
          last.fill(0xee)
          last = bytes.slice(offset, offset + length)
          return last
        },
        close: async () => undefined,
      }
    },
    truncate: async (name, sizeBytes) => {
      const dying = step()
      const inode = names.get(name)!
      inode.bytes = inode.bytes.slice(0, sizeBytes)
      await middle(dying)
      inode.stable = inode.bytes
    },
    rename: async (from, to) => {
      const dying = step()
      change((map) => {
        const inode = map.get(from)
        if (inode === undefined) return
        map.delete(from)
        map.set(to, inode)
      })
      await middle(dying)
    },
    remove: async (name) => {
      const dying = step()
      change((map) => map.delete(name))
      await middle(dying)
    },
    syncDirectory: async () => {
      const settled = new Map(names)
      const before = new Set(pendingNames)
      await middle(step())
      stableNames = settled
      pendingNames = pendingNames.filter((apply) => !before.has(apply))
    },
  }

  return {
    files,
    keys: {
      load: async () => ring,
      save: async (bytes) => {
        const ends = step()
        ringBeforeLastSave = ring
        ring = new Uint8Array(bytes)
        dyingSave = true
        await middle(ends)
        dyingSave = false
      },
    },
    calls: () => calls,
    died: () => dead,
    contents: names,
    put: (name, bytes) => {
      names.set(name, { bytes, stable: bytes })
    },
    erase: (name) => {
      names.delete(name)
    },
    ring: () => ring,
    afterCrash: (loss, seed) => {
      const random = seededRandom(seed)
      const dice = (below: number): number => {
        const [a = 0, b = 0] = random.bytes(2)
        return below === 0 ? 0 : (a * 256 + b) % below
      }
      // A directory may have kept any of the changes that were not synced, in any combination.
      const found = new Map(stableNames)
      for (const apply of pendingNames) if (loss === 'kept' || (loss !== 'dropped' && dice(2) === 0)) apply(found)
      const after = new Map<string, Inode>()
      for (const [name, inode] of found) {
        const bytes = survivor(inode, loss, dice)
        after.set(name, { bytes, stable: bytes })
      }
      // A save is atomic: the old ring or the new one.
      const keptRing = dyingSave && (loss === 'dropped' || dice(2) === 0) ? ringBeforeLastSave : ring
      return crashDisk({ names: after, ring: keptRing, stepBytes: start.stepBytes })
    },
  }
}
