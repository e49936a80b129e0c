import { ClusterError } from '../../../errors.ts'
import { History, type OwnRecord } from '../../../storage/own-state/history.ts'

export type HostEvent = OwnRecord & { readonly name: string }

/** Carries events that a host's decider has produced already. */
export interface HostCommand {
  readonly name: string
  readonly records: readonly OwnRecord[]
}

/** The states that a host keeps in the cluster's log, by name. No code of the host runs here. */
export type HostStates = ReadonlyMap<string, History>

const NAME = /^[A-Za-z][A-Za-z0-9._-]{0,63}$/

export const historyIn = (states: HostStates, name: string): History => states.get(name) ?? History.EMPTY

export const hostStates = {
  initial: new Map() as HostStates,

  decide(_states: HostStates, { name, records }: HostCommand): readonly HostEvent[] {
    if (!NAME.test(name))
      throw new ClusterError('USAGE', 'the name of a state has 1 to 64 letters, digits, dots, dashes or underscores')
    return records.map((record) => ({ ...record, name }))
  },

  evolve(states: HostStates, event: HostEvent): HostStates {
    return new Map(states).set(event.name, historyIn(states, event.name).after(event))
  },
}

export function* hostEvents(states: HostStates): Generator<HostEvent, void, void> {
  for (const [name, history] of states) for (const record of history.records()) yield { ...record, name }
}
