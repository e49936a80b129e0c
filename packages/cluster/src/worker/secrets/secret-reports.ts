import {
  createSecretReportQueue,
  type SecretReport,
  type SecretReportQueue,
  type SecretReportState,
} from '@leastwise/swarm'
import { ALL_SECRETS } from '../../contract/labels.ts'
import { secretOf } from './task-contents.ts'
import type { Versions } from './task-secrets.ts'

/** Tells the manager which task has which version of a secret, each change once. */
export interface SecretNews {
  readonly queue: SecretReportQueue
  /** The files of the task have these values. */
  readonly held: (taskId: string, versions: Versions) => void
  /** The program was told of these values. */
  readonly taken: (taskId: string, versions: Versions) => void
  /** The program was started with these values in its variables, where they stay until it ends: no later one is taken up. */
  readonly fixed: (taskId: string, versions: Versions) => void
  /** The task has no others than these any more. */
  readonly wiped: (taskId: string, left?: Versions) => void
  /** A task of an earlier worker has no files any more. Only the manager knows which versions it had. */
  readonly wipedAll: (taskId: string) => void
  /** The program cannot be told of these values. Those that it has taken up are left out. */
  readonly untold: (taskId: string, versions: Versions, reason: string) => void
  /** The task does not get this version. A later `held` or `taken` clears that. */
  readonly refused: (taskId: string, secretId: string, version: number, reason: string) => void
}

export function createSecretNews(now: () => number): SecretNews {
  const queue = createSecretReportQueue()
  /** By task: the versions that it has, and whether it was told of them. */
  const known = new Map<string, Map<string, SecretReport>>()
  /** By task, the values in its variables. */
  const inVariables = new Map<string, Versions>()
  const tell = (taskId: string, versions: Versions, state: SecretReportState): void => {
    const ofTask = known.get(taskId) ?? new Map<string, SecretReport>()
    known.set(taskId, ofTask)
    const reports: SecretReport[] = []
    for (const [id, version] of versions) {
      const secretId = secretOf(id)
      const before = ofTask.get(`${secretId} ${version}`)
      if (before?.state === state || (before !== undefined && state === 'held')) continue
      const report = { taskId, secretId, version, state, at: now(), reason: '' }
      ofTask.set(`${secretId} ${version}`, report)
      reports.push(report)
    }
    if (reports.length > 0) queue.add(reports)
  }
  const refused: SecretNews['refused'] = (taskId, secretId, version, reason) => {
    queue.add([{ taskId, secretId, version, state: 'refused', at: now(), reason }])
  }
  return {
    queue,
    held: (taskId, versions) => {
      tell(taskId, versions, 'held')
    },
    taken: (taskId, versions) => {
      // Who was told of the other value of a rotation does not use it yet, and the rotation waits for that.
      const fixed = inVariables.get(taskId)
      const isUsed = ([id, version]: readonly [string, number]): boolean =>
        secretOf(id) === id && (fixed?.get(id) ?? version) === version
      tell(taskId, new Map([...versions].filter(isUsed)), 'taken')
    },
    fixed: (taskId, versions) => {
      inVariables.set(taskId, versions)
    },
    wiped: (taskId, left) => {
      if (left === undefined) inVariables.delete(taskId)
      const ofTask = known.get(taskId) ?? new Map<string, SecretReport>()
      const kept = new Set(
        [...(left ?? []), ...(inVariables.get(taskId) ?? [])].map(([id, version]) => `${secretOf(id)} ${version}`),
      )
      const gone = [...ofTask].filter(([key]) => !kept.has(key))
      for (const [key] of gone) ofTask.delete(key)
      if (ofTask.size === 0) known.delete(taskId)
      if (gone.length > 0) queue.add(gone.map(([, report]) => ({ ...report, state: 'wiped', at: now() })))
    },
    wipedAll: (taskId) => {
      queue.add([{ taskId, secretId: ALL_SECRETS, version: 1, state: 'wiped', at: now(), reason: '' }])
    },
    untold: (taskId, versions, reason) => {
      for (const [id, version] of versions) {
        // No signal changes a variable, and the manager knows which secrets are in one.
        const isAwaited = secretOf(id) === id && inVariables.get(taskId)?.has(id) !== true
        if (isAwaited && known.get(taskId)?.get(`${id} ${version}`)?.state === 'held')
          refused(taskId, id, version, reason)
      }
    },
    refused,
  }
}
