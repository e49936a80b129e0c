import {
  inspectSecret,
  MAX_VERSIONS,
  type SecretCatalogueEvent,
  type SecretDetails,
  type SecretVersion,
  secretVersions,
} from '@leastwise/secrets'
import { ClusterError } from '../../errors.ts'
import { valuesOf } from '../../storage/shared-map.ts'
import type { ClusterEvent, ClusterState } from './cluster-state.ts'
import { findTask, type TaskEvent, type TaskRecord, tasksOn } from './parts/task-list.ts'

/**
 * The most bytes that secrets and tasks may take in the log. A snapshot holds 1 GiB; the rest is for nodes, their
 * certificates, tokens and evictions.
 */
// Limit (Secrets and tasks): all secrets and tasks, as the log holds them | $ | `CLUSTER_FULL`
export const MAX_STORED_BYTES: number = 640 * 1024 * 1024

/** The names, ids and timestamps of a secret. */
const SECRET_BYTES = 512
/** The number and the timestamps of one more version of a secret. */
const VERSION_BYTES = 512
/** The reported fields of a task with the longest message, and the frames of its events. */
const TASK_BYTES = 4096

const jsonBytes = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))

const sizeOfValue = (sizeBytes: number): number => 4 * Math.ceil(sizeBytes / 3)

type Named = Pick<SecretDetails, 'labels' | 'services' | 'zones'>

const sizeOfNames = ({ labels, zones = [], services = [] }: Named): number => jsonBytes([labels, zones, services])

type Version = Pick<SecretVersion, 'retiredAt' | 'sizeBytes'>

const sizeOfVersion = ({ retiredAt, sizeBytes }: Version): number =>
  VERSION_BYTES + (retiredAt === undefined ? sizeOfValue(sizeBytes) : 0)

const sizeOfVersions = (versions: readonly Version[], secret: Named): number =>
  versions.reduce((sum, one) => sum + sizeOfVersion(one), SECRET_BYTES - VERSION_BYTES + sizeOfNames(secret))

/**
 * The fields that change during a task's life. `TASK_BYTES` reserves their room, so a full cluster refuses no report.
 */
const REPORTED = {
  state: undefined,
  exitCode: undefined,
  message: undefined,
  startedAt: undefined,
  endedAt: undefined,
} satisfies Partial<Record<keyof TaskRecord, undefined>>

/** Counts every other field, also one that is added later. Secrets and service are stored again in the task's grant. */
const sizeOfTask = (task: TaskRecord): number =>
  TASK_BYTES + jsonBytes([{ ...task, ...REPORTED }, task.secrets, task.service])

const sizeOfAll = (tasks: Iterable<TaskRecord | null>): number => {
  let size = 0
  for (const task of tasks) if (task !== null) size += sizeOfTask(task)
  return size
}

function changeByTasks({ tasks }: ClusterState, event: TaskEvent): number {
  switch (event.type) {
    case 'task-created':
      return sizeOfTask(event.task)
    case 'task-removed':
      return -sizeOfAll([findTask(tasks, event.id)])
    case 'ended-forgotten':
      return -sizeOfAll(event.ids.map((id) => findTask(tasks, id)))
    case 'node-forgotten':
      return event.orphanedAt === undefined ? -sizeOfAll(valuesOf(tasksOn(tasks, event.nodeId))) : 0
    case 'history-set':
    case 'task-reported':
      return 0
  }
}

function changeBySecrets({ secrets }: ClusterState, event: SecretCatalogueEvent): number {
  if (event.type === 'secret-created') return SECRET_BYTES + sizeOfValue(event.value.length) + sizeOfNames(event)
  if (event.type === 'secret-restored') return sizeOfVersions(event.versions, event)
  const secret = 'id' in event ? inspectSecret(secrets, event.id) : null
  if (secret === null) return 0
  const versions = secretVersions(secrets, secret.id)
  const sizeOf = (wanted: number | undefined): number =>
    sizeOfValue(versions.find(({ valueVersion }) => valueVersion === wanted)?.sizeBytes ?? 0)
  switch (event.type) {
    case 'secret-labelled':
      return jsonBytes(event.labels) - jsonBytes(secret.labels)
    case 'secret-removed':
      return -sizeOfVersions(versions, secret)
    case 'value-updated': {
      // When the list is full, the oldest version without a value is dropped.
      const row = versions.length < MAX_VERSIONS ? VERSION_BYTES : 0
      return row + (event.value === undefined ? sizeOf(event.from) : sizeOfValue(event.value.length))
    }
    case 'version-retired':
      return -sizeOf(event.valueVersion)
    case 'value-switched':
    case 'task-granted':
    case 'task-released':
      return 0
  }
}

/**
 * By how many bytes an event changes the size of secrets and tasks in a snapshot. The counted size is never less than
 * the real size.
 */
export function storedBytesOf(state: ClusterState, change: ClusterEvent): number {
  if (change.part === 'tasks') return changeByTasks(state, change.event)
  return change.part === 'secrets' ? changeBySecrets(state, change.event) : 0
}

/**
 * Refuses a change after which the state would not fit into a snapshot.
 *
 * @throws {@link ClusterError} `CLUSTER_FULL`
 */
export function checkRoom(before: ClusterState, after: ClusterState): void {
  if (after.storedBytes <= MAX_STORED_BYTES || after.storedBytes <= before.storedBytes) return
  throw new ClusterError(
    'CLUSTER_FULL',
    `the secrets and tasks of a cluster take at most ${MAX_STORED_BYTES} bytes in its log; remove some first`,
  )
}
