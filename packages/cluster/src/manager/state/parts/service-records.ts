import type { Reference } from '@leastwise/secrets'
import type { TaskWorkRequest } from '../../../contract/operations/tasks.ts'
import type { ActualService, ServiceCopy } from '../../../services/plan-types.ts'
import { type ImmutableMap, lookUpEntry, valuesOfMap } from '../../../storage/shared-map.ts'
import type { TaskWork } from './decide-tasks.ts'

/** What the copies of a service run, and where. A change of any field replaces them. */
export interface ServiceWork extends TaskWork {
  /** `from` is `SOURCE:PATH` if each task gets a value of its own from there. */
  readonly references: readonly (Reference & { readonly from: string | null })[]
  readonly zone?: string
  readonly nodeId?: string
}

/** One revision of a service. */
export interface ServiceRevision {
  readonly number: number
  readonly work: ServiceWork
  /** The secrets of the cluster that the work names. */
  readonly secretIds: readonly string[]
  /** The sum of the versions that its unpinned secrets had at first. It grows with each new value. */
  readonly secretVersions: number
}

/** The settings of a service that can change while its copies keep running. */
export interface ServiceSettings {
  readonly replicas: number
  readonly lostAfterMs: number
  readonly monitorMs: number
  readonly restartOnSecretChange: boolean
}

/** The fields of a service that an operator sets. */
export interface ServiceDefinition extends ServiceSettings {
  readonly name: string
  /** The present work as it was given. A later change of single fields starts from it. */
  readonly request: TaskWorkRequest
  readonly current: ServiceRevision
}

/** The progress of an update. `reason` says how the copy ended that has stopped it. */
export interface ServiceUpdate {
  readonly state: ActualService['update']
  readonly reason?: string
}

/** A copy as it is stored. Its state and the times of its task come from the task list. */
export interface ServiceCopyRecord extends Omit<ServiceCopy, 'startedAt' | 'state'> {
  /** Null while the copy waits. */
  readonly taskId: string | null
  /** Its last ended tasks, the newest last. */
  readonly endedTaskIds: readonly string[]
}

/** A service without its copies. */
export interface ServiceWithoutCopies extends ServiceDefinition {
  /** The other revisions that copies still had when the service or its update last changed. */
  readonly former: readonly ServiceRevision[]
  /** The highest number that a revision has had. */
  readonly lastRevision: number
  readonly update: ServiceUpdate
  readonly createdAt: number
  readonly updatedAt: number
}

export interface ServiceRecord extends ServiceWithoutCopies {
  /** The copies by slot. */
  readonly copies: ImmutableMap<ServiceCopyRecord>
}

export interface ServiceList {
  readonly byName: ImmutableMap<ServiceRecord>
  /** For each secret's id, the names of the services that need the secret. */
  readonly bySecret: ImmutableMap<ImmutableMap<string>>
}

export const findService = ({ byName }: ServiceList, name: string): ServiceRecord | null => lookUpEntry(byName, name)

export const findCopy = ({ copies }: ServiceRecord, slot: number): ServiceCopyRecord | null =>
  lookUpEntry(copies, String(slot))

export const listCopies = ({ copies }: ServiceRecord): readonly ServiceCopyRecord[] =>
  [...valuesOfMap(copies)].sort((a, b) => a.slot - b.slot)

export const revisionsOf = ({ current, former }: ServiceWithoutCopies): readonly ServiceRevision[] => [
  current,
  ...former,
]

/** Returns the names of the services that need a secret, sorted. */
export function servicesOfSecret({ bySecret }: ServiceList, secretId: string): readonly string[] {
  const names = lookUpEntry(bySecret, secretId)
  return names === null ? [] : [...valuesOfMap(names)].sort()
}
