// Finds out how this machine can isolate programs. If it cannot keep one task from the files of another, `task.start`
// fails: it never falls back to a program without isolation.
//
// A probe starts a small task at each level of isolation. The variable `root` is the directory in memory that holds the
// files of tasks, and `restore` creates it again if it was removed. `isRoot` and "under root" mean the superuser.

import { asError, errorCodeOf } from '@leastwise/base'
import { systemCode, unavailable } from '@leastwise/secrets/node/system-error.ts'
import { type IsolationCapabilities, NO_ISOLATION_CAPABILITIES } from '../../isolation/isolation-capabilities.ts'
import { describeIsolationRemedy } from '../../isolation/isolation-remedy.ts'
import { holdProcessRoot, type ProcessRoot } from '../../placing/process-root.ts'
import { probeIsolation, probeLevels } from '../../processes/probe-isolation.ts'

interface Probed {
  readonly capabilities: IsolationCapabilities
  /** Under root, the programs' own users can reach their files in this directory. */
  readonly root: ProcessRoot
}

/** How a worker's machine isolates programs. */
export interface WorkerIsolation {
  /** The directory with the worker's key. */
  readonly home: string | undefined
  /**
   * Tests the machine at the first call, and again after a failure.
   *
   * @throws SecretsError `ISOLATION_UNAVAILABLE` if one task could read the files of another.
   */
  readonly probe: () => Promise<Pick<Probed, 'capabilities'> & Partial<Probed>>
  /**
   * Whether the level that `probe` has found fails now. `probe` keeps its result: otherwise a task that uses up a quota
   * could lower the isolation of later tasks.
   */
  readonly isBroken: () => Promise<boolean>
  /** Call it after the last task has ended. */
  readonly close: () => Promise<void>
}

const cannotIsolate = (isRoot: boolean, stderr = ''): Error =>
  unavailable(
    `task.start cannot keep tasks apart on this machine; ${describeIsolationRemedy(isRoot)}; or use spawn for programs that trust each other${stderr && `. Its test has printed: ${stderr}`}`,
  )

async function probeMachine(tmpfs: string | undefined, signal: AbortSignal): Promise<Probed> {
  const isRoot = process.geteuid?.() === 0
  // With `tasks`, the programs' own users may pass through the directory to their files.
  const root = await holdProcessRoot({ tmpfs, reach: isRoot ? 'tasks' : 'owner' })
  try {
    await root.restore()
    const { capabilities, stderr } = await probeLevels(root.mount, signal)
    // The strongest level comes first. At `directory`, all tasks have one user, and can read each other's files.
    if (capabilities.levels[0] === 'directory') throw cannotIsolate(isRoot, stderr)
    return { capabilities, root }
  } catch (error) {
    // The files of the probe are no secrets, so the first error matters more.
    await root.release().catch(() => undefined)
    // Root with only some capabilities can give a file away, and then cannot change it.
    const lacksPermission = ['EACCES', 'EPERM'].includes(systemCode(asError(error).cause) ?? '')
    throw lacksPermission ? cannotIsolate(isRoot) : error
  }
}

const RETEST_TIMEOUT_MS = 10_000

async function failsNow({ capabilities, root }: Probed): Promise<boolean> {
  try {
    await root.restore()
    const { levels } = await probeIsolation(root.mount, { signal: AbortSignal.timeout(RETEST_TIMEOUT_MS) })
    return !levels.includes(capabilities.levels[0] ?? 'directory')
  } catch (error) {
    // A full tmpfs says nothing about the isolation, and needs no restart of the worker.
    return errorCodeOf(error) !== 'MOUNT_FULL'
  }
}

/** For development with secrets on a disk: each program runs with the rights of this process. */
export const withoutIsolation = (home: string | undefined): WorkerIsolation => ({
  home,
  probe: async () => ({ capabilities: NO_ISOLATION_CAPABILITIES }),
  isBroken: async () => false,
  close: async () => undefined,
})

/** Nothing is tested or changed before the first `probe`. So a worker that starts no program needs no isolation. */
export function createWorkerIsolation(home: string | undefined, tmpfs: string | undefined): WorkerIsolation {
  const closing = new AbortController()
  let probed: Promise<Probed> | undefined
  let retest: Promise<boolean> | undefined
  return {
    home,
    isBroken: async () => {
      // Calls at the same time share one test.
      retest ??= probed?.then(failsNow).finally(() => (retest = undefined))
      return (await retest) === true
    },
    probe: async () => {
      probed ??= probeMachine(tmpfs, closing.signal).catch((error: unknown) => {
        probed = undefined
        throw error
      })
      return await probed
    },
    close: async () => {
      closing.abort()
      const result = await probed?.catch(() => undefined)
      await result?.root.release()
    },
  }
}
