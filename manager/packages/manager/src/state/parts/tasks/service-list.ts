import { emptyImmutableMap, lookUpEntry, valuesOfMap, withEntry, withoutEntry } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import type { StatePart } from '../../state-part.ts'
import { jsonByteLength } from '../../stored-size.ts'
import { say, type Wording, withWhy } from '../../wording/wording.ts'
import {
  findService,
  findServiceCopy,
  listServiceCopies,
  listServicesUsingSecret,
  revisionsOf,
  type ServiceCopyRecord,
  type ServiceDefinition,
  type ServiceList,
  type ServiceRecord,
  type ServiceRevision,
  type ServiceUpdate,
  type ServiceWithoutCopies,
} from './service-records.ts'

export * from './service-records.ts'

/**
 * A command that changes a service. Each command is stored unchanged, because the caller has already validated it
 * against the whole state of the cluster.
 */
export type ServiceCommand =
  | { readonly type: 'service-set'; readonly service: ServiceDefinition; readonly at: number }
  | { readonly type: 'service-removed'; readonly name: string }
  | { readonly type: 'update-set'; readonly name: string; readonly update: ServiceUpdate }
  | { readonly type: 'copy-set'; readonly name: string; readonly copy: ServiceCopyRecord }
  | { readonly type: 'copy-removed'; readonly name: string; readonly slot: number }

export type ServiceEvent =
  | ServiceCommand
  | {
      readonly type: 'service-kept'
      readonly service: ServiceWithoutCopies
      readonly copies: readonly ServiceCopyRecord[]
    }
  /** Changes nothing. In data of the releases 0.6 to 0.17, it accompanies a service with `pauseOnFailure`. */
  | { readonly type: 'pause-chosen'; readonly name: string }

/**
 * The bytes that are reserved in a snapshot for a service's numeric fields and update state, and for each copy of the
 * service.
 */
const SERVICE_OVERHEAD_BYTES = 4096
const SERVICE_COPY_SIZE_BYTES = 1024

export const unknownServiceError = (): ClusterError =>
  new ClusterError('NOT_FOUND', 'there is no service with this name; look at the list of services')

const withServiceCopy = (service: ServiceRecord, copy: ServiceCopyRecord): ServiceRecord => ({
  ...service,
  copies: withEntry(service.copies, String(copy.slot), copy),
})

/**
 * Returns the service with an updated list of former revisions. The list keeps only the `revisions` that a copy still
 * runs, or may return to.
 */
function withFormerRevisions(service: ServiceRecord, revisions: ServiceRecord['former']): ServiceRecord {
  const { copies, current, fallback, update } = service
  const used = new Set([...valuesOfMap(copies)].map(({ revision }) => revision))
  const returnTo = update.state === 'none' || copies.size === 0 ? null : fallback?.revision.number
  const others = revisions.filter(({ number }) => number !== current.number)
  const former = [
    ...others.filter(({ number }) => number === returnTo),
    ...others.filter(({ number }) => number !== returnTo && used.has(number)),
  ]
  return { ...service, former }
}

function applyServiceDefinition(
  before: ServiceRecord | null,
  definition: ServiceDefinition,
  at: number,
): ServiceRecord {
  const { number } = definition.current
  if (before === null) {
    const empty = { former: [], copies: emptyImmutableMap<ServiceCopyRecord>(), update: { state: 'none' } } as const
    return { ...definition, ...empty, lastRevision: number, createdAt: at, updatedAt: at }
  }
  const update = number === before.current.number ? before.update : ({ state: 'running' } as const)
  // The fallback is a new revision if its copies restart for a new value of a secret.
  const added = [definition.fallback?.revision ?? []].flat().filter((one) => one.number > before.lastRevision)
  const lastRevision = Math.max(before.lastRevision, number, ...added.map((one) => one.number))
  const { pauseOnFailure: _, ...kept } = before
  const after = { ...kept, ...definition, update, lastRevision, updatedAt: at }
  return withFormerRevisions(after, [...added, ...revisionsOf(before)])
}

const serviceNameOfEvent = (event: ServiceEvent): string => ('service' in event ? event.service.name : event.name)

/** Returns a service's record after an event; null if the service does not exist after the event. */
function evolveService(before: ServiceRecord | null, event: ServiceEvent): ServiceRecord | null {
  if (event.type === 'service-set') return applyServiceDefinition(before, event.service, event.at)
  if (event.type === 'service-kept')
    return event.copies.reduce(withServiceCopy, { ...event.service, copies: emptyImmutableMap<ServiceCopyRecord>() })
  if (before === null) return null
  switch (event.type) {
    case 'service-removed':
      return null
    case 'pause-chosen':
      return before
    case 'update-set':
      return withFormerRevisions({ ...before, update: event.update }, before.former)
    case 'copy-set':
      return withServiceCopy(before, event.copy)
    case 'copy-removed':
      return { ...before, copies: withoutEntry(before.copies, String(event.slot)) }
  }
}

const secretIdsOf = (service: ServiceRecord | null): readonly string[] =>
  service === null ? [] : revisionsOf(service).flatMap(({ secretIds }) => secretIds)

const hasSameRevisions = (a: ServiceRecord | null, b: ServiceRecord | null): boolean =>
  a?.current === b?.current && a?.former === b?.former

function reindexServicesBySecret(
  list: ServiceList,
  name: string,
  after: ServiceRecord | null,
): ServiceList['bySecret'] {
  const before = findService(list, name)
  let { bySecret } = list
  if (hasSameRevisions(before, after)) return bySecret
  for (const id of secretIdsOf(before)) {
    const names = withoutEntry(lookUpEntry(bySecret, id) ?? emptyImmutableMap<string>(), name)
    bySecret = names.size === 0 ? withoutEntry(bySecret, id) : withEntry(bySecret, id, names)
  }
  for (const id of secretIdsOf(after))
    bySecret = withEntry(bySecret, id, withEntry(lookUpEntry(bySecret, id) ?? emptyImmutableMap<string>(), name, name))
  return bySecret
}

const sizeOfServiceWithoutCopies = (service: ServiceRecord | null): number =>
  service === null
    ? 0
    : SERVICE_OVERHEAD_BYTES +
      jsonByteLength([service.request, revisionsOf(service), service.fallback, service.previous])

/** The services, with the current task of each service copy. */
export const servicesStatePart: StatePart<ServiceList, ServiceCommand, ServiceEvent> = {
  initial: { byName: emptyImmutableMap(), bySecret: emptyImmutableMap() },

  decide(list: ServiceList, command: ServiceCommand): readonly ServiceEvent[] {
    if (command.type === 'service-set') return [command]
    const service = findService(list, command.name)
    if (service === null) throw unknownServiceError()
    return command.type === 'copy-removed' && findServiceCopy(service, command.slot) === null ? [] : [command]
  },

  evolve(list: ServiceList, event: ServiceEvent): ServiceList {
    const name = serviceNameOfEvent(event)
    const after = evolveService(findService(list, name), event)
    return {
      byName: after === null ? withoutEntry(list.byName, name) : withEntry(list.byName, name, after),
      bySecret: reindexServicesBySecret(list, name, after),
    }
  },

  *history({ byName }) {
    for (const record of valuesOfMap(byName)) {
      const { copies: _, ...service } = record
      yield { type: 'service-kept', service, copies: listServiceCopies(record) }
    }
  },

  *readers(list, { secrets }) {
    for (const { id: secretId, what } of secrets)
      for (const id of listServicesUsingSecret(list, secretId))
        yield withWhy({ kind: 'service', id }, say`each new copy gets ${what}, on the node where it starts`)
  },

  incidents: {
    *breakIn({ byName }, { isManager, nodeId }) {
      for (const service of valuesOfMap(byName)) {
        const step = (why: Wording, verb: string) => ({
          step: withWhy({ kind: 'service', id: service.name, command: ['service', verb, service.name] }, why),
        })
        const isChosenByNode = ({ resolvedImage }: ServiceRevision): boolean =>
          resolvedImage?.nodeId === nodeId && resolvedImage.isLocal !== true
        if (isManager) yield step(say`the manager may have created or changed it; check what it runs`, 'inspect')
        else if (revisionsOf(service).some(isChosenByNode))
          yield step(say`the node has chosen the digest of its image; let another node look the tag up`, 'restart')
      }
    },
    *restore({ byName }) {
      if (byName.size > 0)
        yield {
          step: {
            kind: 'service',
            id: 'all',
            why: 'Services that were changed or removed since have their former definitions. Change them again',
            command: ['service', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Any manager can keep the copies running.' },
  },

  kinds: {
    'service-set': { effect: 'takes' },
    'pause-chosen': { effect: 'takes' },
    'service-removed': { effect: 'takes' },
    'update-set': { effect: 'gives' },
    'copy-set': { effect: 'gives' },
    'copy-removed': { effect: 'gives' },
    'service-kept': { effect: 'snapshot-only' },
  },

  sizeChange(list: ServiceList, event: ServiceEvent): number {
    const before = findService(list, serviceNameOfEvent(event))
    const after = evolveService(before, event)
    const heads = hasSameRevisions(before, after)
      ? 0
      : sizeOfServiceWithoutCopies(after) - sizeOfServiceWithoutCopies(before)
    return heads + SERVICE_COPY_SIZE_BYTES * ((after?.copies.size ?? 0) - (before?.copies.size ?? 0))
  },
}
