import { isDeepStrictEqual } from 'node:util'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { RunningTask } from '@leastwise/worker/processes/start-task.ts'
import type { TaskSecrets, VersionsBySecretId } from '../tasks/task-secrets.ts'

/**
 * Tracks the consumers of a task's secrets: the task's function and its programs. Reports when the task uses a version,
 * which is called "taken up".
 *
 * A version is taken up when every consumer of the secret has that version. If a function watches a secret, the
 * function's earlier reads are ignored, and so are programs that have no notification signal.
 */
export interface SecretUseTracker {
  /** Records that the task's function has read the current content of a secret file. */
  readonly read: (name: string) => void
  /**
   * Records that the task's function watches a secret file. Call `took` when the function has processed the current
   * content.
   */
  readonly watch: (name: string) => { readonly took: () => void; readonly end: () => void }
  /** Records that a program was started with secret files of these versions, or of newer versions. */
  readonly started: (program: Pick<RunningTask, 'exited' | 'reload'>, versions: VersionsBySecretId) => void
  /**
   * Sends the signal to each program that was not notified of these versions yet. Returns the reason if a program could
   * not be notified.
   */
  readonly tell: (versions: VersionsBySecretId) => string | null
  /** Call this function when the task has new versions of its secrets. */
  readonly renewed: () => void
}

interface SecretUseTrackerOptions {
  readonly secrets: Pick<TaskSecrets, 'has' | 'valueOf' | 'versions'>
  /** The signal that notifies programs of new values; null for none. */
  readonly signal: NodeJS.Signals | null
  readonly taken: (versions: VersionsBySecretId) => void
}

interface TrackedSecretReader {
  versions: VersionsBySecretId
}

interface TrackedProgram extends TrackedSecretReader, Pick<RunningTask, 'reload'> {
  /** The program's most recent notification, which may still be in progress. */
  latest?: { readonly versions: VersionsBySecretId; readonly proceed: () => string | null }
}

export function createSecretUseTracker({ secrets, signal, taken }: SecretUseTrackerOptions): SecretUseTracker {
  /** The last read of each file. */
  const reads = new Map<string, TrackedSecretReader & { readonly value: Secret | null }>()
  const watches = new Set<TrackedSecretReader>()
  const programs = new Set<TrackedProgram>()
  /**
   * The versions that the most recently started program got. That program may have ended. So `isTaken` uses these
   * versions only for a secret that has no other consumer.
   */
  let lastStarted: VersionsBySecretId = new Map()

  const isTaken = ([id, version]: readonly [string, number]): boolean => {
    const versionsOf = (readers: Iterable<TrackedSecretReader>): readonly number[] =>
      [...readers].flatMap(({ versions }) => versions.get(id) ?? [])
    const watched = versionsOf(watches)
    const all =
      watched.length > 0
        ? [...watched, ...versionsOf(signal === null ? [] : programs)]
        : [...versionsOf(reads.values()), ...versionsOf(programs)]
    return all.length > 0 ? all.every((one) => one === version) : lastStarted.get(id) === version
  }
  const report = (): void => {
    taken(new Map([...secrets.versions()].filter(isTaken)))
  }
  const send = (program: TrackedProgram, name: NodeJS.Signals, versions: VersionsBySecretId): string | null => {
    if (program.latest === undefined || !isDeepStrictEqual(program.latest.versions, versions))
      program.latest = { versions, proceed: program.reload(name) }
    try {
      const reason = program.latest.proceed()
      if (reason === null) program.versions = versions
      return reason
    } catch {
      // The process list cannot be read now, for example because no file descriptor is free. The caller tries again.
      return 'the processes of the task cannot be read'
    }
  }
  return {
    read: (name) => {
      const value = secrets.valueOf(name)
      if (reads.get(name)?.value === value) return
      reads.set(name, { value, versions: secrets.versions(name) })
      report()
    },
    watch: (name) => {
      // The watch starts at version 0, which is below every real version.
      const own: TrackedSecretReader = { versions: new Map([...secrets.versions(name).keys()].map((id) => [id, 0])) }
      watches.add(own)
      return {
        took: () => {
          own.versions = secrets.versions(name)
          report()
        },
        end: () => {
          watches.delete(own)
          // A watch that has ended counts as a read of the last version that the function has processed. The function's
          // loop may have failed on a later value.
          reads.set(name, { value: null, versions: own.versions })
          report()
        },
      }
    },
    started: ({ exited, reload }, versions) => {
      const own: TrackedProgram = { reload, versions }
      programs.add(own)
      lastStarted = versions
      report()
      void exited.then(() => {
        // Checks the notification one last time. The program may have exited in response to its signal, before the next
        // regular check.
        if (own.latest?.proceed() === null) {
          own.versions = own.latest.versions
          report()
        }
        programs.delete(own)
        report()
      })
    },
    tell: (versions) => {
      if (signal === null) return null
      const behind = [...programs].filter((program) => !isDeepStrictEqual(program.versions, versions))
      const reasons = behind.flatMap((program) => send(program, signal, versions) ?? [])
      report()
      return reasons[0] ?? null
    },
    renewed: () => {
      // A new version counts as read if its value equals the value that the function has already read.
      for (const [name, read] of reads)
        if (secrets.has(name) && secrets.valueOf(name) === read.value) read.versions = secrets.versions(name)
      report()
    },
  }
}
