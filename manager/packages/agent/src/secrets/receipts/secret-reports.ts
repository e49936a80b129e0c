import { ALL_SECRETS_WILDCARD_ID } from '@leastwise/contract'
import {
  createSecretReportQueue,
  type SecretReport,
  type SecretReportQueue,
  type SecretReportState,
} from '@leastwise/swarm/internal'
import { isIdentityFileId } from '../../identities/identity-files.ts'
import { stripRotationSuffix } from '../tasks/task-contents.ts'
import type { VersionsBySecretId } from '../tasks/task-secrets.ts'

/** Reports to the manager which task has which version of a secret. Each change is reported once. */
export interface SecretReporter {
  readonly queue: SecretReportQueue
  /** Sends the last report about each version again. */
  readonly repeat: () => void
  /** Reports that the task's files hold these versions. */
  readonly held: (taskId: string, versions: VersionsBySecretId) => void
  /** Reports that the task has started to use these versions. */
  readonly taken: (taskId: string, versions: VersionsBySecretId) => void
  /**
   * Records the versions in the program's environment variables. Those variables never change, so the task never uses a
   * later version of these secrets.
   */
  readonly fixed: (taskId: string, versions: VersionsBySecretId) => void
  /** Reports that all secret versions of the task are wiped, except those in `left`. */
  readonly wiped: (taskId: string, left?: VersionsBySecretId) => void
  /**
   * Reports that a task from an earlier run of the worker has no files any more. Only the manager knows which versions
   * that task had.
   */
  readonly wipedAll: (taskId: string) => void
  /**
   * Reports that the task's program cannot be notified of these versions. Versions that the program already uses are
   * skipped.
   */
  readonly notNotified: (taskId: string, versions: VersionsBySecretId, reason: string) => void
  /** Reports that the task does not get this version. A later `held` or `taken` report clears the refusal. */
  readonly refused: (taskId: string, secretId: string, version: number, reason: string) => void
}

export function createSecretReporter(
  now: () => number,
  queue: SecretReportQueue = createSecretReportQueue(),
): SecretReporter {
  /** For each task, the last report about each secret version. */
  const known = new Map<string, Map<string, SecretReport>>()
  /** The versions of the secrets that each task has in its environment variables. */
  const inVariables = new Map<string, VersionsBySecretId>()
  const addReports = (taskId: string, versions: VersionsBySecretId, state: SecretReportState): void => {
    const ofTask = known.get(taskId) ?? new Map<string, SecretReport>()
    known.set(taskId, ofTask)
    const reports: SecretReport[] = []
    for (const [id, version] of versions) {
      if (isIdentityFileId(id)) continue
      const secretId = stripRotationSuffix(id)
      const before = ofTask.get(`${secretId} ${version}`)
      if (before?.state === state || (before !== undefined && state === 'held')) continue
      const report = { taskId, secretId, version, state, at: now(), reason: '' }
      ofTask.set(`${secretId} ${version}`, report)
      reports.push(report)
    }
    if (reports.length > 0) queue.add(reports)
  }
  const refused: SecretReporter['refused'] = (taskId, secretId, version, reason) => {
    if (!isIdentityFileId(secretId)) queue.add([{ taskId, secretId, version, state: 'refused', at: now(), reason }])
  }
  return {
    queue,
    repeat: () => {
      queue.add([...known.values()].flatMap((ofTask) => [...ofTask.values()]))
    },
    held: (taskId, versions) => {
      addReports(taskId, versions, 'held')
    },
    taken: (taskId, versions) => {
      // During a rotation, a task also holds the other valid value, under an id that ends in `.next` or `.previous`.
      // That value is never reported as in use, because the task still uses the current value.
      const fixed = inVariables.get(taskId)
      const isUsed = ([id, version]: readonly [string, number]): boolean =>
        stripRotationSuffix(id) === id && (fixed?.get(id) ?? version) === version
      addReports(taskId, new Map([...versions].filter(isUsed)), 'taken')
    },
    fixed: (taskId, versions) => {
      inVariables.set(taskId, versions)
    },
    wiped: (taskId, left) => {
      if (left === undefined) inVariables.delete(taskId)
      const ofTask = known.get(taskId) ?? new Map<string, SecretReport>()
      const kept = new Set(
        [...(left ?? []), ...(inVariables.get(taskId) ?? [])].map(
          ([id, version]) => `${stripRotationSuffix(id)} ${version}`,
        ),
      )
      const gone = [...ofTask].filter(([key]) => !kept.has(key))
      for (const [key] of gone) ofTask.delete(key)
      if (ofTask.size === 0) known.delete(taskId)
      if (gone.length > 0) queue.add(gone.map(([, report]) => ({ ...report, state: 'wiped', at: now() })))
    },
    wipedAll: (taskId) => {
      queue.add([{ taskId, secretId: ALL_SECRETS_WILDCARD_ID, version: 1, state: 'wiped', at: now(), reason: '' }])
    },
    notNotified: (taskId, versions, reason) => {
      for (const [id, version] of versions) {
        // Secrets in environment variables are skipped. A signal cannot change a variable, and the manager already
        // knows which secrets are in variables.
        const isAwaited = stripRotationSuffix(id) === id && inVariables.get(taskId)?.has(id) !== true
        if (isAwaited && known.get(taskId)?.get(`${id} ${version}`)?.state === 'held')
          refused(taskId, id, version, reason)
      }
    },
    refused,
  }
}
