import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '../../../storage/shared-map.ts'
import type { StatePart } from '../state-part.ts'

/** The ids of the nodes that an operator has drained. Only members have an entry. */
export type Drains = ImmutableMap<string>

export interface DrainCommand {
  readonly type: 'drain' | 'undrain'
  readonly nodeId: string
}

export type DrainEvent =
  | { readonly type: 'node-drained'; readonly nodeId: string }
  | { readonly type: 'node-undrained'; readonly nodeId: string }

export const isDrained = (drains: Drains, nodeId: string): boolean => lookUpEntry(drains, nodeId) !== null

export const withoutDrain = (drains: Drains, nodeId: string): Drains =>
  isDrained(drains, nodeId) ? withoutEntry(drains, nodeId) : drains

export const drainsPart: StatePart<Drains, DrainCommand, DrainEvent> = {
  initial: emptyImmutableMap(),

  decide(drains: Drains, { type, nodeId }: DrainCommand): readonly DrainEvent[] {
    if (isDrained(drains, nodeId) === (type === 'drain')) return []
    return [{ type: type === 'drain' ? 'node-drained' : 'node-undrained', nodeId }]
  },

  evolve: (drains, { type, nodeId }) =>
    type === 'node-drained' ? withEntry(drains, nodeId, nodeId) : withoutDrain(drains, nodeId),

  *history(drains) {
    for (const nodeId of valuesOfMap(drains)) yield { type: 'node-drained', nodeId }
  },

  kinds: {
    'node-drained': { effect: 'gives', generation: 3 },
    'node-undrained': { effect: 'gives', generation: 3 },
  },
}
