import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { StatePart } from '../state-part.ts'

/** The ids of the nodes that an operator has drained. Only members have an entry. */
export type DrainedNodeIds = ImmutableMap<string>

export interface DrainCommand {
  readonly type: 'drain' | 'undrain'
  readonly nodeId: string
}

export type DrainEvent =
  | { readonly type: 'node-drained'; readonly nodeId: string }
  | { readonly type: 'node-undrained'; readonly nodeId: string }

export const isDrained = (drains: DrainedNodeIds, nodeId: string): boolean => lookUpEntry(drains, nodeId) !== null

export const withoutDrainedNode = (drains: DrainedNodeIds, nodeId: string): DrainedNodeIds =>
  isDrained(drains, nodeId) ? withoutEntry(drains, nodeId) : drains

export const drainsStatePart: StatePart<DrainedNodeIds, DrainCommand, DrainEvent> = {
  initial: emptyImmutableMap(),

  decide(drains: DrainedNodeIds, { type, nodeId }: DrainCommand): readonly DrainEvent[] {
    if (isDrained(drains, nodeId) === (type === 'drain')) return []
    return [{ type: type === 'drain' ? 'node-drained' : 'node-undrained', nodeId }]
  },

  evolve: (drains, { type, nodeId }) =>
    type === 'node-drained' ? withEntry(drains, nodeId, nodeId) : withoutDrainedNode(drains, nodeId),

  *history(drains) {
    for (const nodeId of valuesOfMap(drains)) yield { type: 'node-drained', nodeId }
  },

  readers: { none: 'A drained node keeps its grants.' },
  incidents: {
    breakIn: { unaffected: 'A drain gives no right, and the list of nodes shows it.' },
    restore: { unaffected: 'The list of nodes shows the drains.' },
    retirement: { unaffected: 'Drains do not depend on the manager that made them.' },
  },

  kinds: {
    'node-drained': { effect: 'gives' },
    'node-undrained': { effect: 'gives' },
  },
}
