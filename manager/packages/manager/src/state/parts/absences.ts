import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { StatePart } from '../state-part.ts'

/** How long a temporary node has been disconnected while a manager was reachable. */
export interface Absence {
  readonly nodeId: string
  /** The duration of the absence. It is zero for a node that has just announced its stop. */
  readonly awayMs: number
}

/** The durable data that managers need to remove temporary nodes, and to let the evictions of those nodes expire. */
export interface Absences {
  /** The absences by node id. Only temporary members have an entry, so the limit on nodes also limits this map. */
  readonly nodes: ImmutableMap<Absence>
  /**
   * A time that is known to have passed, even if a manager's clock is ahead. It is used to let evictions expire. Null
   * until the first token for temporary nodes is created.
   */
  readonly past: number | null
}

export type AbsenceCommand =
  /** Records absences. A recorded duration never decreases until the absence ends. */
  | { readonly type: 'note'; readonly absences: readonly Absence[] }
  /** Ends an absence, because the node has reconnected or was removed. */
  | { readonly type: 'end'; readonly nodeId: string }
  | { readonly type: 'note-time'; readonly past: number }

export type AbsenceEvent =
  | { readonly type: 'absences-noted'; readonly absences: readonly Absence[] }
  | { readonly type: 'absence-ended'; readonly nodeId: string }
  | { readonly type: 'time-passed'; readonly past: number }

export const absenceOf = ({ nodes }: Absences, nodeId: string): Absence | null => lookUpEntry(nodes, nodeId)

export const absencesStatePart: StatePart<Absences, AbsenceCommand, AbsenceEvent> = {
  initial: { nodes: emptyImmutableMap(), past: null },

  decide(state: Absences, command: AbsenceCommand): readonly AbsenceEvent[] {
    switch (command.type) {
      case 'note': {
        const absences = command.absences.filter((one) => one.awayMs > (absenceOf(state, one.nodeId)?.awayMs ?? -1))
        return absences.length === 0 ? [] : [{ type: 'absences-noted', absences }]
      }
      case 'end':
        return absenceOf(state, command.nodeId) === null ? [] : [{ type: 'absence-ended', nodeId: command.nodeId }]
      case 'note-time':
        return command.past === state.past ? [] : [{ type: 'time-passed', past: command.past }]
    }
  },

  evolve(state: Absences, event: AbsenceEvent): Absences {
    switch (event.type) {
      case 'absences-noted':
        return { ...state, nodes: event.absences.reduce((all, one) => withEntry(all, one.nodeId, one), state.nodes) }
      case 'absence-ended':
        return { ...state, nodes: withoutEntry(state.nodes, event.nodeId) }
      case 'time-passed':
        return { ...state, past: event.past }
    }
  },

  *history({ nodes, past }) {
    if (past !== null) yield { type: 'time-passed', past }
    if (nodes.size > 0) yield { type: 'absences-noted', absences: [...valuesOfMap(nodes)] }
  },

  readers: { none: 'An absent node is a member until it is removed.' },
  incidents: {
    breakIn: { unaffected: 'An absence gives no right.' },
    restore: { unaffected: 'A node that reconnects ends its absence.' },
    retirement: { unaffected: 'Any manager continues to count the absences.' },
  },

  kinds: {
    'absences-noted': { effect: 'gives' },
    'absence-ended': { effect: 'gives' },
    'time-passed': { effect: 'gives' },
  },
}
