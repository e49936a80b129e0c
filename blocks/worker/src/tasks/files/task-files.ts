// Updates, copies and wipes the files of a running task. `task-runs.ts` has placed the first ones in `task.directory`.
//
// The worker's own code reads `task.directory`. What a program of the task reads depends on its option `files`, and on
// whether the worker runs as the superuser:
//
// - Without `files`, as an ordinary user: `task.directory` itself.
// - Without `files`, as the superuser: a copy that belongs to a new user. All such programs share the copy and the
//   user. The copy is updated and wiped together with `task.directory`.
// - With `files`: a directory of its own, which no grant changes. Under the superuser, it has a user of its own too.
//
// If the tmpfs has no room for a program's files, the task empties `task.directory` while it waits, and fills it again
// afterwards. Otherwise waiting tasks could hold all the room, and none of them would ever start.
//
// A `root` in the code is the directory that holds the files of all tasks. It is given only if the worker runs as the
// superuser, so `root === undefined` means that the programs get no user of their own.

import {
  type Clock,
  createBackoff,
  createSerialQueue,
  errorCodeOf,
  SERVICE_EVICTIONS_FILE,
  SERVICE_FILES,
} from '@leastwise/base'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { drawTaskUser } from '../../isolation/task-user.ts'
import { type PlacedSecrets, placeInRoot, type SecretsByName } from '../../placing/place-secrets.ts'
import type { ProcessRoot } from '../../placing/process-root.ts'
import { rewriteServiceFiles } from './service-rewrites.ts'
import type { TaskValues } from './task-changes.ts'

/** Calls `use` with the current values of a task, and wipes those copies afterwards. */
export type WithValues = <Result>(use: (values: TaskValues) => Promise<Result>) => Promise<Result>

/** How a worker places files, and finds room for them. */
export interface FileRules {
  /** Writes the values into a new directory, with the same owner as `task.directory`. */
  readonly place: (values: SecretsByName) => Promise<PlacedSecrets>
  readonly clock: Clock
}

interface FileParts extends FileRules {
  /** The files of `task.directory`. */
  readonly placed: PlacedSecrets
  readonly withValues: WithValues
  /** Ends each wait. */
  readonly signal: AbortSignal
  readonly report: (error: unknown) => void
}

/** The files that one program reads. */
export interface ProgramFiles {
  readonly directory: string
  /** Under the superuser, the user that owns the files, and runs the program. */
  readonly user?: { readonly uid: number; readonly gid: number }
  /** Present if the files are the program's own. */
  readonly update?: PlacedSecrets['update']
  /** Call it once, when the program has ended or has failed to start. It wipes the program's own files. */
  readonly release: () => Promise<void>
}

interface ProgramNeeds {
  /** Where a worker that is the superuser places the files, for a user of their own. */
  readonly root: ProcessRoot | undefined
  /** The values that the program gets in place of the grant's. */
  readonly ownValues: SecretsByName | undefined
}

/** A directory beside `task.directory`. Under the superuser, it has a user. */
interface Copy extends Pick<ProgramFiles, 'user'> {
  readonly files: PlacedSecrets
}

/** All files of a task. Only one call of `retryWhileFull`, `refill` or `provide` may run at a time. */
export interface TaskFiles {
  /** Repeats `attempt` until the tmpfs has room for it. That may empty `task.directory`, and never refills it. */
  readonly retryWhileFull: <Result>(attempt: () => Promise<Result>) => Promise<Result>
  /** Waits until `task.directory` has its files. */
  readonly refill: () => Promise<void>
  /** Waits until `task.directory` has its files, and until those of a program are there. */
  readonly provide: (needs: ProgramNeeds) => Promise<ProgramFiles>
  readonly isEmptied: () => boolean
  /** Gives `onWritten` the values that each program can now read. On a full tmpfs, those are the files of a service. */
  readonly update: (values: TaskValues, onWritten: (writtenValues: TaskValues) => void) => Promise<void>
  /** Writes only the evictions of a service, in place. A released task has no values for a whole `update`. */
  readonly updateEvictions: (values: TaskValues) => Promise<void>
  /** Wipes all files. Call it after `signal` has aborted. */
  readonly close: () => Promise<unknown>
}

const RETRY_PAUSES = { firstMs: 100, maxMs: 1000 }
const ATTEMPTS_PER_REPORT = 10

/** One task at a time asks for room. Otherwise several could each get a part of it, again and again. */
const oneTaskAtATime = /* @__PURE__ */ createSerialQueue()

const isFull = (error: unknown): boolean => errorCodeOf(error) === 'MOUNT_FULL'

/** Repeats `attempt` while the tmpfs is full. It blocks no queue in its pauses, because the polls wait for `update`. */
async function retryUntilRoom<Result>(
  { clock, signal, report }: FileParts,
  attempt: () => Promise<Result>,
): Promise<Result> {
  const backoff = createBackoff(RETRY_PAUSES)
  for (let failures = 0; ; failures += 1) {
    try {
      return await attempt()
    } catch (error) {
      signal.throwIfAborted()
      if (!isFull(error)) throw error
      if (failures % ATTEMPTS_PER_REPORT === 0) report(error)
    }
    await clock.sleep(backoff.next(), { signal })
  }
}

async function placeForNewUser(values: SecretsByName, root: ProcessRoot): Promise<Copy> {
  const uid = drawTaskUser()
  const user = { uid, gid: uid }
  const files = await placeInRoot(values, user, root)
  return { files, user }
}

async function updateOwnFiles(files: PlacedSecrets, values: SecretsByName): Promise<void> {
  try {
    await files.update(values)
  } catch (error) {
    if (errorCodeOf(error) !== 'TASK_WITHDRAWN') throw error
    const message = 'updateFiles: the program or its task has ended, and its files are wiped; start the program again'
    throw new SecretsError('TASK_WITHDRAWN', message)
  }
}

/** The files of a task's programs. Each `provide` method makes one attempt, and rejects if the tmpfs is full. */
interface ProgramCopies {
  /** Places the files of a program with the option `files`. */
  readonly provideOwnFiles: (values: SecretsByName, needs: ProgramNeeds) => Promise<ProgramFiles>
  /** Gives a program the files of the grant: under the superuser a copy, and otherwise `task.directory` itself. */
  readonly provideGrant: (needs: ProgramNeeds) => Promise<ProgramFiles>
  /** Returns the copy of the grant's files, if a program has needed one. */
  readonly grantFiles: () => PlacedSecrets | undefined
  /** Whether a program reads `task.directory` itself. */
  readonly isDirectoryInUse: () => boolean
  /** Wipes all copies. */
  readonly close: () => Promise<unknown>
}

function createProgramCopies(parts: FileParts): ProgramCopies {
  const { placed, withValues, place } = parts
  /** The copies that are not wiped yet. */
  const copies = new Set<Copy>()
  /** Under the superuser, the files of the grant for all programs without the option `files`. */
  let grantCopy: Copy | undefined
  /** Under an ordinary user, such programs read `task.directory` itself. */
  let readersOfDirectory = 0

  const provideOwnFiles: ProgramCopies['provideOwnFiles'] = async (values, { root }) => {
    const copy: Copy = root === undefined ? { files: await place(values) } : await placeForNewUser(values, root)
    copies.add(copy)
    const { files, user } = copy
    return {
      directory: files.directory,
      ...(user && { user }),
      update: async (nextValues) => await updateOwnFiles(files, nextValues),
      release: async () => {
        await files.close()
        copies.delete(copy)
      },
    }
  }
  const provideGrant: ProgramCopies['provideGrant'] = async ({ root }) => {
    if (root === undefined) {
      readersOfDirectory += 1
      const release = async (): Promise<void> => {
        readersOfDirectory -= 1
      }
      return { directory: placed.directory, release }
    }
    const placeCopy = async (values: SecretsByName): Promise<Copy> => await placeForNewUser(values, root)
    grantCopy ??= await withValues(placeCopy)
    copies.add(grantCopy)
    const { files, user } = grantCopy
    // Later programs share this copy, so it stays until `close`.
    return { directory: files.directory, ...(user && { user }), release: async () => undefined }
  }
  return {
    provideOwnFiles,
    provideGrant,
    grantFiles: () => grantCopy?.files,
    isDirectoryInUse: () => readersOfDirectory > 0,
    close: async () => await Promise.all([...copies].map(async ({ files }) => await files.close())),
  }
}

export function createTaskFiles(parts: FileParts): TaskFiles {
  const { placed, withValues, signal } = parts
  /** Keeps an `update` from running while this task's files are placed or emptied. */
  const inTurn = createSerialQueue()
  const copies = createProgramCopies(parts)
  /** Whether `task.directory` is empty, because the task waits for room. */
  let isEmptied = false

  /** Throws the error again. If the tmpfs is full, it first empties `task.directory`, unless a program reads that. */
  const emptyIfFull = async (error: unknown): Promise<never> => {
    if (!isFull(error) || copies.isDirectoryInUse()) throw error
    isEmptied = true
    await inTurn(async () => await placed.update({}))
    throw error
  }
  /**
   * Fills `task.directory` if it was emptied, and calls `placeMore`. It waits until there is room for both:
   *
   * 1. An attempt waits for the attempts of other tasks, and then for this task's own queue.
   * 2. If the tmpfs is full, `emptyIfFull` gives the room of `task.directory` back before the next task tries.
   * 3. `retryUntilRoom` pauses outside both queues, and begins the next attempt.
   */
  const refillAnd = async <Result>(placeMore: () => Promise<Result>): Promise<Result> => {
    const placeAll = async (): Promise<Result> => {
      signal.throwIfAborted()
      if (isEmptied) await withValues(placed.update)
      const result = await placeMore()
      isEmptied = false
      return result
    }
    const attempt = async (): Promise<Result> => await inTurn(placeAll).catch(emptyIfFull)
    return await retryUntilRoom(parts, async () => await oneTaskAtATime(attempt))
  }
  const rewrite = async (values: TaskValues, names: readonly string[]): Promise<TaskValues> => {
    const directories = [placed, copies.grantFiles()].flatMap((files) => files?.directory ?? [])
    return await rewriteServiceFiles(values, names, directories)
  }
  return {
    retryWhileFull: async (attempt) => await retryUntilRoom(parts, async () => await attempt().catch(emptyIfFull)),
    refill: async () => await refillAnd(async () => undefined),
    provide: async (needs) =>
      await refillAnd(async () => {
        if (needs.ownValues === undefined) return await copies.provideGrant(needs)
        return await copies.provideOwnFiles(needs.ownValues, needs)
      }),
    isEmptied: () => isEmptied,
    update: async (values, onWritten) =>
      await inTurn(async () => {
        try {
          if (!isEmptied) await placed.update(values)
          await copies.grantFiles()?.update(values)
        } catch (error) {
          const names = isFull(error) ? SERVICE_FILES : [SERVICE_EVICTIONS_FILE]
          onWritten(await rewrite(values, names))
          throw error
        }
        onWritten(values)
      }),
    updateEvictions: async (values) => {
      await inTurn(async () => await rewrite(values, [SERVICE_EVICTIONS_FILE]))
    },
    close: async () => await Promise.all([placed.close(), inTurn(copies.close)]),
  }
}
