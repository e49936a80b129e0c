import { type ImmutableMap, lookUpEntry, valuesOfMap } from '@leastwise/base'
import type { NodeLabels, ResolvedImage, TaskDefinitionRequest } from '@leastwise/contract'
import type { Reference } from '@leastwise/secrets/reference.ts'
import type { ActualService, ServiceCopy } from '../../../planner/plan-types.ts'
import type { TaskDefinition } from './decide-tasks.ts'

/** What the copies of a service run, and where. If any field changes, all copies are replaced. */
export interface ServiceTaskTemplate extends TaskDefinition {
  /**
   * The references to secrets. In a reference, `from` is `SOURCE:PATH` if each task gets a separate value from that
   * source path.
   */
  readonly references: readonly (Reference & { readonly from: string | null; readonly isModeGiven?: true })[]
  readonly zone?: string
  readonly nodeId?: string
  readonly nodeLabels?: NodeLabels
}

/** One revision of a service. */
export interface ServiceRevision {
  readonly number: number
  readonly work: ServiceTaskTemplate
  /** Present if the program of `work` has had the value of a secret. It stays masked. */
  readonly hasSecretProgram?: true
  /** The zone of the worker that `work` names. */
  readonly nodeZone?: string
  /** The ids of the cluster's secrets that this revision references. */
  readonly secretIds: readonly string[]
  /**
   * The sum of the version numbers of the unpinned secrets when this revision was created. Each new secret value makes
   * the current sum larger than this number.
   */
  readonly secretVersions: number
  /**
   * The image that the tag of `work.image` meant when a worker first admitted and pulled it, with the id of that worker.
   * All later copies of this revision run that image.
   */
  readonly resolvedImage?: ResolvedImage & { readonly nodeId: string }
  /** Present if an operator has asked for a restart. The revision then does not start without a pull of its tag. */
  readonly isRestart?: true
}

/** A revision with the request from which it was made. */
export interface ServiceVersion {
  readonly request: TaskDefinitionRequest
  readonly revision: ServiceRevision
}

/** The settings of a service that can change while its copies keep running. */
export interface ServiceSettings {
  readonly replicas: number
  readonly lostAfterMs: number
  readonly monitorMs: number
  readonly restartOnSecretChange: boolean
  readonly pauseOnFailure?: true
}

/** The fields of a service that an operator sets. */
export interface ServiceDefinition extends ServiceSettings {
  readonly name: string
  /**
   * The current definition of what the service runs, as the operator gave it. A later change of individual fields is
   * merged into this request.
   */
  readonly request: TaskDefinitionRequest
  readonly current: ServiceRevision
  /**
   * The version that ran before the unfinished update. An event without this field leaves the field unchanged, as it
   * does `previous`.
   */
  readonly fallback?: ServiceVersion | null
  /** The version that the last finished update has replaced. It does not keep its secrets from being removed. */
  readonly previous?: ServiceVersion | null
}

/** The progress of a service update. If a failed copy has stopped the update, `reason` says how that copy ended. */
export interface ServiceUpdate {
  readonly state: ActualService['update']
  readonly reason?: string
}

/** The stored record of a service copy. The copy's state and the timestamps of its task come from the task list. */
export interface ServiceCopyRecord extends Omit<ServiceCopy, 'hasData' | 'keepsRevision' | 'startedAt' | 'state'> {
  /** Null while the service copy waits for a new task. */
  readonly taskId: string | null
  /** The most recent ended tasks of this copy, the newest last. */
  readonly endedTaskIds: readonly string[]
  /** The tasks that prepare this copy's successor, or have failed to, the newest last. */
  readonly preparations?: readonly { readonly taskId: string; readonly revision: number }[]
  /** The node that has prepared the successor. Present from the stop of the copy's task to the start of the next. */
  readonly preparedNodeId?: string
  /**
   * Present if the copy runs or has run a definition that a restore has lost. `revision` then stands in for that
   * definition. The next start removes the field.
   */
  readonly isNewerThanBackup?: true
}

/** A service without its copies. */
export interface ServiceWithoutCopies extends ServiceDefinition {
  /**
   * The earlier revisions that copies of the service were still running when this list was last updated. The list is
   * updated only when the service or its update state changes. During an update, it begins with the fallback.
   */
  readonly former: readonly ServiceRevision[]
  /** The highest revision number that the service has used. */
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

export const findServiceCopy = ({ copies }: ServiceRecord, slot: number): ServiceCopyRecord | null =>
  lookUpEntry(copies, String(slot))

export const listServiceCopies = ({ copies }: ServiceRecord): readonly ServiceCopyRecord[] =>
  [...valuesOfMap(copies)].sort((a, b) => a.slot - b.slot)

export const revisionsOf = ({ current, former }: ServiceWithoutCopies): readonly ServiceRevision[] => [
  current,
  ...former,
]

/** Returns the names of the services that need a secret, sorted. */
export function listServicesUsingSecret({ bySecret }: ServiceList, secretId: string): readonly string[] {
  const names = lookUpEntry(bySecret, secretId)
  return names === null ? [] : [...valuesOfMap(names)].sort()
}
