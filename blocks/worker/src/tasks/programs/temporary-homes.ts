// The homes of programs on a machine without namespaces, such as a Docker container or a Mac. No mount is possible
// there, so a program gets a new `HOME` and `TMPDIR` in the machine's temporary directory, which are removed at its end.
//
// Both lie in a directory of the worker, here called the holder. A program with its own user can neither change nor
// rename the holder. So it cannot put a link in the place of a path that root gives away or removes.
//
// Such a program may also have written to `/tmp` itself. A sweep removes what its user owns there. The programs of a
// task may share that user, so the sweep waits for the last of them.

import { chmodSync, chownSync, mkdirSync, mkdtempSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { createSerialQueue, errorCodeOf } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { systemCode, unavailable } from '@leastwise/secrets/node/system-error.ts'
import { checkAncestors } from '@leastwise/secrets/node/tmpfs/prove-tmpfs.ts'
import { checkCommand } from '../../isolation/inheritance.ts'
import { isWithin, locate } from '../../isolation/paths.ts'
import { programPrelude } from '../../isolation/program-prelude.ts'
import { checkEnterable } from '../../isolation/reachable-paths.ts'
import { findProgram } from '../../isolation/system-programs.ts'
import { listPrivateDirectories, listSharedDirectories } from '../../isolation/temporary-directories.ts'
import type { TaskUser } from '../../isolation/view.ts'
import type { ProgramRequest } from './program-request.ts'
import {
  directoriesIn,
  emptyHolders,
  listTemporaryEntries,
  removeAfterExit,
  removeEmptyHolder,
  sweep,
} from './temporary-files.ts'

export interface TemporaryHome {
  /** The request that starts the program with this home. */
  readonly request: ProgramRequest
  /** Call it once, when the program has ended or has failed to start. */
  readonly remove: () => Promise<void>
}

/** The homes of one task's programs. */
export interface TemporaryHomes {
  readonly provide: (request: ProgramRequest, user: TaskUser | undefined) => Promise<TemporaryHome>
}

/** What the task's programs with one user have done so far. */
interface Usage {
  readonly user: TaskUser | undefined
  runningPrograms: number
  /** The temporary directories that one of them has shared. Their files there stay. */
  readonly sharedDirectories: Set<string>
  /** The entries of the temporary directories that the application has given to this user. */
  readonly givenEntries: Set<string>
  /** The holders of ended programs that are not removed yet. */
  endedHolders: readonly string[]
}

const GROUP_LISTS = 0o750
const PRIVATE = 0o700
const SUPERUSER = 0

let hasWarned = false

function warnOnce(): void {
  if (hasWarned) return
  hasWarned = true
  emitWarning(
    'this machine has no mount namespaces, so a program only gets an ephemeral HOME and TMPDIR; it shares /tmp and /dev/shm, and its files may be on a disk, where they stay if the worker is killed',
    { code: 'LEASTWISE_SHARE' },
  )
}

/** Refuses a parent in which other users can rename the holder. An `emptyDir` of Kubernetes has no sticky bit. */
function createFixedHolder(parent: string): string {
  const prefix = `${realpathSync(parent)}/ephemeral-`
  checkAncestors(prefix, SUPERUSER)
  return mkdtempSync(prefix)
}

/** The worker's own `TMPDIR` may be closed to other users. In a read-only container, only `/dev/shm` is writable. */
function createEmptyHolder(user: TaskUser | undefined): string {
  if (user === undefined) return realpathSync(mkdtempSync(`${tmpdir()}/ephemeral-`))
  const failures: string[] = []
  for (const parent of ['/tmp', '/dev/shm']) {
    try {
      return createFixedHolder(parent)
    } catch (error) {
      const isUnsafe = errorCodeOf(error) === 'MOUNT_UNSAFE'
      failures.push(`${parent}: ${isUnsafe ? 'other users can rename its entries' : String(systemCode(error))}`)
    }
  }
  throw unavailable(
    `this machine has no place for the home of an ephemeral program (${failures.join('; ')}); make /tmp a writable directory of root, with the mode 1777`,
  )
}

function createHolder(user: TaskUser | undefined): string {
  const holder = createEmptyHolder(user)
  const directories = Object.values(directoriesIn(holder))
  try {
    for (const path of directories) mkdirSync(path, PRIVATE)
    if (user === undefined) return holder
    for (const path of directories) chownSync(path, user.uid, user.gid)
    chownSync(holder, -1, user.gid)
    chmodSync(holder, GROUP_LISTS)
    return holder
  } catch (error) {
    removeEmptyHolder(holder)
    throw error
  }
}

/** A program that is not ephemeral can do without a home, as in a container with only read-only directories. */
function createHolderIfPossible({ isEphemeral }: ProgramRequest, user: TaskUser | undefined): string | undefined {
  try {
    return createHolder(user)
  } catch (error) {
    if (isEphemeral) throw error
    return undefined
  }
}

/** A program that shares `/tmp` gets no `TMPDIR`, so that its tools use that directory. */
function variablesFor(holder: string | undefined, shared: readonly string[]): { readonly HOME: string } {
  if (holder === undefined) return { HOME: '/' }
  const directories = directoriesIn(holder)
  return shared.includes('/tmp') ? { HOME: directories.HOME } : directories
}

/**
 * Puts a shell before the command. The umask keeps private what the program writes outside its home. A program that
 * shares a temporary directory keeps the worker's umask, so that it can hand over files there.
 */
function withHome(request: ProgramRequest, sh: string, holder: string | undefined): ProgramRequest {
  const shared = listSharedDirectories(request.share)
  const variables = variablesFor(holder, shared)
  const prelude = programPrelude(request.startsInHome ? variables.HOME : request.cwd, request.isEphemeral)
  const setUmask = shared.length === 0 ? 'umask 077\n' : ''
  const script = `${prelude.text}unset PWD OLDPWD\n${setUmask}exec "$@"`
  const args = ['-c', script, 'sh', ...prelude.args, request.command, ...request.args]
  return { ...request, command: sh, args, cwd: '/', env: { ...variables, ...request.env } }
}

/** A machine without a shell, such as a distroless image, could not remove a home. */
const withoutHome = (request: ProgramRequest): TemporaryHome => ({
  request: { ...request, env: { HOME: '/', ...request.env } },
  remove: async () => undefined,
})

/**
 * Returns the entries that the application has given to a user, such as a workspace. While a program runs, an entry may
 * also be that program's, so it counts only if the request names it.
 */
function findGivenEntries({ cwd, share }: ProgramRequest, user: TaskUser, runningPrograms: number): readonly string[] {
  const entries = listTemporaryEntries(user)
  if (runningPrograms === 0) return entries
  const namedPaths = [cwd, ...share].map((path) => locate(path).real)
  return entries.filter((entry) => namedPaths.some((path) => isWithin(path, [locate(entry).real])))
}

/** Most programs leave nothing, and then no process is started for the removal. */
async function removeEndedHolders(usage: Usage): Promise<void> {
  const listLeftHolders = (): readonly string[] => usage.endedHolders.filter((path) => !removeEmptyHolder(path))
  usage.endedHolders = listLeftHolders()
  if (usage.endedHolders.length === 0) return
  await emptyHolders(usage.endedHolders, usage.user)
  usage.endedHolders = listLeftHolders()
}

async function sweepUnshared({ user, sharedDirectories, givenEntries }: Usage): Promise<void> {
  if (user === undefined || listTemporaryEntries(user).every((entry) => givenEntries.has(entry))) return
  await sweep(user, listPrivateDirectories([...sharedDirectories]), [...givenEntries])
}

async function removeFilesOfProgram(usage: Usage, holder: string | undefined): Promise<void> {
  usage.runningPrograms -= 1
  if (holder !== undefined) usage.endedHolders = [...usage.endedHolders, holder]
  await removeEndedHolders(usage)
  // Until the user's last program has ended, a process that has left its group may still write.
  if (usage.runningPrograms > 0) return
  await sweepUnshared(usage)
  const leftHolders = usage.endedHolders.join(' and ')
  usage.endedHolders = []
  if (leftHolders !== '') throw new Error(`a program has left files in ${leftHolders}; remove them yourself`)
}

const newUsage = (user: TaskUser | undefined): Usage => ({
  user,
  runningPrograms: 0,
  sharedDirectories: new Set(),
  givenEntries: new Set(),
  endedHolders: [],
})

export function createTemporaryHomes(): TemporaryHomes {
  /** A sweep must not meet the files of the task's next program. */
  const inTurn = createSerialQueue()
  const usageOfWorkersUser = newUsage(undefined)
  /** Programs with the same user get the same object for it. */
  const usages = new WeakMap<TaskUser, Usage>()

  const usageOf = (user: TaskUser | undefined): Usage => {
    if (user === undefined) return usageOfWorkersUser
    return usages.getOrInsertComputed(user, () => newUsage(user))
  }
  const provide = (request: ProgramRequest, user: TaskUser | undefined): TemporaryHome => {
    const sh = findProgram('sh')
    if (sh === null) return withoutHome(request)
    // Behind the shell, a missing command would only give an exit code.
    checkCommand(request)
    const usage = usageOf(user)
    const cwd = user === undefined ? request.cwd : checkEnterable(request.cwd, user)
    const givenEntries = user === undefined ? [] : findGivenEntries(request, user, usage.runningPrograms)
    for (const entry of givenEntries) usage.givenEntries.add(entry)
    for (const directory of listSharedDirectories(request.share)) usage.sharedDirectories.add(directory)
    const holder = createHolderIfPossible(request, user)
    usage.runningPrograms += 1
    // Without a user of its own, a program has no isolation at all, which the application has accepted.
    if (user !== undefined) warnOnce()
    // A home can hold a copy of a secret, so it must not outlast the secret's own files.
    const dismissKeeper = user === undefined && holder !== undefined ? removeAfterExit(sh, holder) : undefined
    const remove = async (): Promise<void> => {
      await inTurn(async () => await removeFilesOfProgram(usage, holder)).finally(dismissKeeper)
    }
    return { request: withHome({ ...request, cwd }, sh, holder), remove }
  }
  return { provide: async (request, user) => await inTurn(async () => provide(request, user)) }
}
