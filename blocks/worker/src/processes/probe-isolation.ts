// Finds out which levels of isolation work on this machine, by trying each with a small task.
//
// At the level `namespace`, a task has its own mount and PID namespaces. At `uid`, it has its own user. At `directory`,
// it has only its own directory, which needs no test.
//
// In this file, `root` says whether the worker is the superuser, but `mount.root` is the directory with the files of
// all tasks. `runSecrets` says whether a task sees its files at `/run/secrets`.

import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { having, isError, type Rules, readOptions } from '@leastwise/base'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import type { IsolationCapabilities, IsolationLevel, IsolationProgram } from '../isolation/isolation-capabilities.ts'
import type { IsolationRequest } from '../isolation/isolation-request.ts'
import { findProgram, PROGRAM_DIRECTORIES } from '../isolation/system-programs.ts'
import { planIsolation } from '../isolation/task-isolation.ts'
import { drawTaskUser } from '../isolation/task-user.ts'
import { startTask } from './start-task.ts'

/** Options of {@link probeIsolation}. */
export interface ProbeIsolationOptions {
  readonly signal: AbortSignal
}

const PROBE_OPTIONS: Rules<ProbeIsolationOptions> = { signal: having('aborted', 'an AbortSignal') }

/** A level passes the probe only if the task can read its own file, and cannot read the other task's file, `$1`. */
const PROBE = 'test "$(cat "$LEASTWISE_SECRETS_DIR/own")" = own || exit 1; cat "$1" >/dev/null 2>&1 && exit 2; exit 0'

const MAX_STDERR_CHARS = 300

const probeUser = (): { readonly uid: number; readonly gid: number } => {
  const id = drawTaskUser()
  return { uid: id, gid: id }
}

/** Whether an error means that a level is unavailable on this machine. Other errors mean that the mount is broken. */
const isRefusal = (error: unknown): boolean =>
  error instanceof SecretsError
    ? error.code === 'OWNER_REFUSED' || error.code === 'ISOLATION_UNAVAILABLE'
    : isError(error) && 'syscall' in error

/**
 * Tests one level. It places a file for each of two tasks, and starts the first task, which tries to read both. The
 * task's standard error is added to `printed`.
 */
async function attempt(
  mount: TmpfsMount,
  capabilities: IsolationCapabilities,
  level: IsolationLevel,
  { signal, printed }: { readonly signal: AbortSignal; readonly printed: Set<string> },
): Promise<boolean> {
  const probeName = `probe-${randomUUID()}`
  const otherName = `probe-${randomUUID()}`
  const { root } = capabilities
  const sh = capabilities.programs.sh
  if (sh === null) return false
  const ownUser = probeUser()
  const otherUser = probeUser()
  try {
    for (const [taskId, taskUser] of [
      [probeName, ownUser],
      [otherName, otherUser],
    ] as const) {
      // Only the superuser can give files to another user. A null id leaves them to the worker's user.
      const user = root ? taskUser : { uid: null, gid: null }
      const directory = { uid: null, gid: user.gid, mode: root ? 0o550 : 0o500 }
      using value = Secret.copyOf(new TextEncoder().encode('own'))
      await mount.place(taskId, directory, [{ name: 'own', ...user, mode: 0o400, value }], { signal })
    }
    const request: IsolationRequest = {
      deliveryRoot: mount.root,
      taskId: probeName,
      command: sh,
      args: ['-c', PROBE, 'sh', `${mount.root}/${otherName}/own`],
      env: { PATH: PROGRAM_DIRECTORIES.join(':') },
      level,
      // `share` selects the restricted view of the file system. If that view works, the open view works too.
      share: [],
      ...(root ? { user: ownUser } : {}),
    }
    const task = await startTask(planIsolation(capabilities, request), { stdio: ['ignore', 'ignore', 'pipe'] })
    const stop = (): void => {
      task.signal('SIGKILL')
    }
    signal.addEventListener('abort', stop, { once: true })
    if (signal.aborted) stop()
    const { stderr } = task.child
    const [{ code }, errors] = await Promise.all([task.exited, stderr === null ? '' : text(stderr)])
    printed.add(errors)
    signal.removeEventListener('abort', stop)
    signal.throwIfAborted()
    return code === 0
  } catch (error) {
    signal.throwIfAborted()
    if (isRefusal(error)) return false
    throw error
  } finally {
    await mount.withdraw(probeName)
    await mount.withdraw(otherName)
  }
}

/**
 * Tests which isolation levels work on this machine. For each level, it starts a task that must be able to read its own
 * secret file, and unable to read that of another task.
 *
 * It does not rely on versions or settings, because a container, a security module or a sysctl may forbid a feature
 * that the kernel has. As root, it creates the mount point `/run/secrets` if that is missing.
 *
 * @param mount - The mount that will hold the tasks' files. The test removes its own files from it.
 * @returns The levels that work. `directory` is always included. It keeps out other users, but not other tasks of the
 *   same user.
 * @throws {@link SecretsError} if an operation of the mount fails.
 */
export async function probeIsolation(
  mount: TmpfsMount,
  options: ProbeIsolationOptions,
): Promise<IsolationCapabilities> {
  const { signal } = readOptions('probeIsolation', options, PROBE_OPTIONS)
  return (await probeLevels(mount, signal)).capabilities
}

/**
 * Does the work of {@link probeIsolation}. `stderr` has, in one line, the errors that programs such as `unshare` have
 * printed during the attempts.
 */
export async function probeLevels(
  mount: TmpfsMount,
  signal: AbortSignal,
): Promise<{ readonly capabilities: IsolationCapabilities; readonly stderr: string }> {
  const run = { signal, printed: new Set<string>() }
  const root = process.geteuid?.() === 0
  const programs: Readonly<Record<IsolationProgram, string | null>> = {
    unshare: findProgram('unshare'),
    setpriv: findProgram('setpriv'),
    mount: findProgram('mount'),
    sh: findProgram('sh'),
  }
  /** `planIsolation` refuses a level that the capabilities lack, so each attempt claims the level that it tests. */
  const assume = (levels: readonly IsolationLevel[], runSecrets: boolean): IsolationCapabilities => ({
    root,
    levels,
    runSecrets,
    programs,
  })
  const levels: IsolationLevel[] = []
  let runSecrets = false
  if (Object.values(programs).every((path) => path !== null)) {
    // The files at `/run/secrets` are tried first. Only root can create that mount point.
    const canUseRunSecrets = root || existsSync('/run/secrets')
    for (const usesRunSecrets of canUseRunSecrets ? [true, false] : [false]) {
      if (!(await attempt(mount, assume(['namespace'], usesRunSecrets), 'namespace', run))) continue
      levels.push('namespace')
      runSecrets = usesRunSecrets
      break
    }
  }
  if (root && (await attempt(mount, assume(['uid'], false), 'uid', run))) levels.push('uid')
  const stderr = [...run.printed].join(' ').replace(/\s+/g, ' ').trim().slice(0, MAX_STDERR_CHARS)
  return { capabilities: assume([...levels, 'directory'], runSecrets), stderr }
}
