import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { StatePart } from '../state-part.ts'

/**
 * For each service name, the nodes whose volume holds data of that service. An entry outlasts the service and the node.
 * Only an operator removes it.
 */
export type VolumeList = ImmutableMap<{ readonly service: string; readonly nodeIds: readonly string[] }>

/** A command is stored unchanged as its event. */
export type VolumeEvent =
  | { readonly type: 'volume-added'; readonly service: string; readonly nodeId: string }
  | { readonly type: 'volume-forgotten'; readonly service: string; readonly nodeId: string }

export const VOLUMES_GENERATION = 4
/** The most bytes that one event takes in a snapshot. */
const VOLUME_SIZE_BYTES = 256

export const listVolumeNodeIds = (volumes: VolumeList, service: string): readonly string[] =>
  lookUpEntry(volumes, service)?.nodeIds ?? []

export const volumesStatePart: StatePart<VolumeList, VolumeEvent, VolumeEvent> = {
  initial: emptyImmutableMap(),

  decide: (volumes, command) =>
    listVolumeNodeIds(volumes, command.service).includes(command.nodeId) === (command.type === 'volume-added')
      ? []
      : [command],

  evolve(volumes, { type, service, nodeId }) {
    const others = listVolumeNodeIds(volumes, service).filter((id) => id !== nodeId)
    const nodeIds = type === 'volume-added' ? [...others, nodeId] : others
    return nodeIds.length === 0 ? withoutEntry(volumes, service) : withEntry(volumes, service, { service, nodeIds })
  },

  *history(volumes) {
    for (const { service, nodeIds } of valuesOfMap(volumes))
      for (const nodeId of nodeIds) yield { type: 'volume-added', service, nodeId }
  },

  incidents: {
    breakIn: (volumes, { nodeId }) =>
      [...valuesOfMap(volumes)]
        .filter(({ nodeIds }) => nodeIds.includes(nodeId))
        .map(({ service }) => ({
          step: {
            kind: 'service',
            id: service,
            why: 'the attacker could read and change its volume; restore its data on another node, and then forget this volume',
            command: ['service', 'forget-volume', service, nodeId],
          },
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
    'volume-added': { effect: 'takes', generation: VOLUMES_GENERATION },
    'volume-forgotten': { effect: 'gives', generation: VOLUMES_GENERATION },
  },

  sizeChange: (_volumes, { type }) => (type === 'volume-added' ? VOLUME_SIZE_BYTES : -VOLUME_SIZE_BYTES),
}
