import { isDeepStrictEqual } from 'node:util'
import { DEFAULT_STOP_GRACE_MS } from '@leastwise/contract'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import {
  listServiceCopies,
  type ServiceCopyRecord,
  type ServiceDefinition,
  type ServiceRecord,
  type ServiceRevision,
  type ServiceSettings,
  type ServiceTaskTemplate,
  type ServiceVersion,
} from '../state/parts/tasks/service-list.ts'
import { findTask } from '../state/parts/tasks/task-list.ts'
import { hasNewerCopy } from './newer-copies.ts'

export function pickServiceSettings({
  replicas,
  lostAfterMs,
  monitorMs,
  restartOnSecretChange,
  pauseOnFailure,
}: ServiceSettings): ServiceSettings {
  return {
    replicas,
    lostAfterMs,
    monitorMs,
    restartOnSecretChange,
    ...(pauseOnFailure === true ? { pauseOnFailure } : {}),
  }
}

/**
 * Compares two definitions of what a service runs. The order of the properties in a spec is ignored. An explicit
 * default value equals an omitted value.
 */
export function isSameTaskTemplate(a: ServiceTaskTemplate, b: ServiceTaskTemplate): boolean {
  const comparable = (work: ServiceTaskTemplate): unknown =>
    JSON.parse(
      JSON.stringify({
        stopGraceMs: DEFAULT_STOP_GRACE_MS,
        ...work,
        spec: work.spec === undefined ? [] : [JSON.parse(work.spec)],
      }),
    )
  return isDeepStrictEqual(comparable(a), comparable(b))
}

/** Returns the version before the unfinished update. Returns null if the update is only a restart of the same version. */
function findReplacedVersion({ current, fallback = null, update }: ServiceRecord): ServiceVersion | null {
  if (fallback === null || update.state === 'none') return null
  const { resolvedImage, work } = fallback.revision
  const isSame = resolvedImage?.digest === current.resolvedImage?.digest && isSameTaskTemplate(work, current.work)
  return isSame ? null : fallback
}

/** Returns the version that `service rollback` restores; null if there is none. */
export const findFormerVersion = (service: ServiceRecord): ServiceVersion | null =>
  findReplacedVersion(service) ?? service.previous ?? null

/** Returns the version to which the copies return because an update has failed; null if they do not return. */
export function findActiveFallback(service: ServiceRecord): ServiceVersion | null {
  if (service.update.state !== 'stopped' || service.pauseOnFailure === true) return null
  const version = findReplacedVersion(service)
  return service.former.some(({ number }) => number === version?.revision.number) ? version : null
}

/** Returns the revision that the copies of a service should run now. */
export const targetRevisionOf = (service: ServiceRecord): ServiceRevision =>
  findActiveFallback(service)?.revision ?? service.current

type ServiceVersions = Pick<ServiceDefinition, 'current' | 'fallback' | 'previous'>
type ServiceWithoutVersions = Omit<ServiceDefinition, keyof ServiceVersions>

export function toSetServiceCommand(
  service: ServiceWithoutVersions,
  versions: ServiceVersions,
  at: number,
): ClusterCommand {
  const { name, request } = service
  return {
    part: 'services',
    command: { type: 'service-set', service: { name, ...pickServiceSettings(service), request, ...versions }, at },
  }
}

/** Returns the last version of a service that has worked. A version whose copies all keep failing does not count. */
function findLastGoodVersion(state: ClusterState, service: ServiceRecord): ServiceVersion | null {
  if (hasNewerCopy(service)) return null
  if (service.update.state !== 'none') return service.fallback ?? null
  const keepsFailing = ({ failedOn, taskId }: ServiceCopyRecord): boolean =>
    failedOn.length > 1 && findTask(state.tasks, taskId ?? '')?.state !== 'running'
  const isBroken = service.copies.size > 0 && listServiceCopies(service).every(keepsFailing)
  return isBroken ? null : { request: service.request, revision: service.current }
}

/** Returns the command that begins an update to the revision `current`, and stores the version to return to. */
export function toUpdateServiceCommand(
  state: ClusterState,
  before: ServiceRecord,
  wanted: ServiceWithoutVersions,
  current: ServiceRevision,
  at: number,
): ClusterCommand {
  const good = findLastGoodVersion(state, before)
  return toSetServiceCommand(wanted, { current, fallback: good?.revision.number === current.number ? null : good }, at)
}

/** Returns the commands that finish an update, and keep the replaced version for `service rollback`. */
export const buildEndUpdateCommands = (service: ServiceRecord): readonly ClusterCommand[] => [
  { part: 'services', command: { type: 'update-set', name: service.name, update: { state: 'none' } } },
  toSetServiceCommand(
    service,
    { current: service.current, fallback: null, previous: findFormerVersion(service) },
    service.updatedAt,
  ),
]

export const toStopUpdateCommand = ({ name }: ServiceRecord, reason: string): ClusterCommand => ({
  part: 'services',
  command: { type: 'update-set', name, update: { state: 'stopped', reason } },
})
