import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { StatePart } from '../../state-part.ts'
import { jsonByteLength } from '../../stored-size.ts'
import { say, withWhy } from '../../wording/wording.ts'

/** What the manager knows about the data of a service on one node. */
export interface VolumeDetails {
  /** The slot of the copy that has last used the data. */
  readonly slot?: number
  /** The ids of the engine's volumes. Empty until the first copy has created them; absent if the worker reports none. */
  readonly ids?: readonly string[]
  /** True if the service has run with all its copies, and without this data. */
  readonly isSpare?: true
}

interface ServiceVolumes {
  readonly service: string
  readonly nodeIds: readonly string[]
  /** The details by node id. Data that release 0.4 has recorded has none. */
  readonly details: ReadonlyMap<string, VolumeDetails>
  /** The zones by node id. Data that release 0.5 has recorded has none. */
  readonly zones: ReadonlyMap<string, string | undefined>
}

/**
 * For each service name, the nodes whose volume holds data of that service. An entry outlasts the service and the node.
 * Only an operator removes it.
 */
export type VolumeList = ImmutableMap<ServiceVolumes>

/** A command is stored unchanged as its event. */
export type VolumeEvent =
  | { readonly type: 'volume-added'; readonly service: string; readonly nodeId: string; readonly zone?: string }
  | {
      readonly type: 'volume-described'
      readonly service: string
      readonly nodeId: string
      readonly details: VolumeDetails
    }
  | { readonly type: 'volume-forgotten'; readonly service: string; readonly nodeId: string }

/** The most bytes that one event takes in a snapshot, without its details. */
const VOLUME_SIZE_BYTES = 256

export const listVolumeNodeIds = (volumes: VolumeList, service: string): readonly string[] =>
  lookUpEntry(volumes, service)?.nodeIds ?? []

export const findVolumeDetails = (volumes: VolumeList, service: string, nodeId: string): VolumeDetails | undefined =>
  lookUpEntry(volumes, service)?.details.get(nodeId)

export const findVolumeZone = (volumes: VolumeList, service: string, nodeId: string): string | undefined =>
  lookUpEntry(volumes, service)?.zones.get(nodeId)

const sizeOfDetails = (details: VolumeDetails | undefined): number =>
  details === undefined ? 0 : VOLUME_SIZE_BYTES + jsonByteLength(details)

export const volumesStatePart: StatePart<VolumeList, VolumeEvent, VolumeEvent> = {
  initial: emptyImmutableMap(),

  decide: (volumes, command) =>
    listVolumeNodeIds(volumes, command.service).includes(command.nodeId) === (command.type === 'volume-added')
      ? []
      : [command],

  evolve(volumes, event) {
    const { type, service, nodeId } = event
    const before = listVolumeNodeIds(volumes, service)
    const others = before.filter((id) => id !== nodeId)
    const nodeIds = type === 'volume-described' ? before : type === 'volume-added' ? [...others, nodeId] : others
    const details = new Map(lookUpEntry(volumes, service)?.details)
    if (type === 'volume-described') details.set(nodeId, event.details)
    else details.delete(nodeId)
    const zones = new Map(lookUpEntry(volumes, service)?.zones)
    if (type === 'volume-added') zones.set(nodeId, event.zone)
    if (type === 'volume-forgotten') zones.delete(nodeId)
    return nodeIds.length === 0
      ? withoutEntry(volumes, service)
      : withEntry(volumes, service, { service, nodeIds, details, zones })
  },

  *history(volumes) {
    for (const { service, nodeIds, details: all, zones } of valuesOfMap(volumes)) {
      for (const nodeId of nodeIds) {
        const zone = zones.get(nodeId)
        yield { type: 'volume-added', service, nodeId, ...(zone === undefined ? {} : { zone }) }
      }
      for (const [nodeId, details] of all) yield { type: 'volume-described', service, nodeId, details }
    }
  },

  readers: { none: 'A volume only binds a copy to a node.' },
  incidents: {
    breakIn: (volumes, { nodeId }) =>
      [...valuesOfMap(volumes)]
        .filter(({ nodeIds }) => nodeIds.includes(nodeId))
        .map(({ service }) => ({
          step: withWhy(
            { kind: 'service', id: service, command: ['service', 'forget-volume', service, nodeId] },
            say`the attacker could read and change its volume; restore its data on another node, and then forget this volume`,
          ),
        })),
    *restore(volumes) {
      if (volumes.size > 0)
        yield {
          step: {
            kind: 'service',
            id: 'volumes',
            why: 'A service whose data has moved since returns to its former volume. Check the nodes of the volumes',
            command: ['service', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Volumes belong to workers.' },
  },

  kinds: {
    // Without this event, a service could start empty on another node.
    'volume-added': { effect: 'takes' },
    'volume-described': { effect: 'gives' },
    'volume-forgotten': { effect: 'gives' },
  },

  sizeChange(volumes, event) {
    const before = sizeOfDetails(findVolumeDetails(volumes, event.service, event.nodeId))
    if (event.type === 'volume-described') return sizeOfDetails(event.details) - before
    return (event.type === 'volume-added' ? VOLUME_SIZE_BYTES : -VOLUME_SIZE_BYTES) - before
  },
}
