import { ClusterError } from '@leastwise/contract'
import { StateHistory } from '@leastwise/log/app-state/history.ts'
import type { AppStateRecord } from '@leastwise/log/app-state/records.ts'
import type { StatePart } from '../state-part.ts'

export type AppStateEvent = AppStateRecord & { readonly name: string }

/** A command that holds events which the application's decider (state machine) has already produced. */
export interface AppStateCommand {
  readonly name: string
  readonly records: readonly AppStateRecord[]
}

/** The application's own states in the cluster's log, by name. No code of the application runs in this module. */
export type AppStates = ReadonlyMap<string, StateHistory>

const STATE_NAME_PATTERN = /^[A-Za-z][A-Za-z0-9._-]{0,63}$/

export const historyOfAppState = (states: AppStates, name: string): StateHistory =>
  states.get(name) ?? StateHistory.EMPTY

export const appStatesStatePart: StatePart<AppStates, AppStateCommand, AppStateEvent> = {
  initial: new Map(),

  decide(_states: AppStates, { name, records }: AppStateCommand): readonly AppStateEvent[] {
    if (!STATE_NAME_PATTERN.test(name))
      throw new ClusterError('USAGE', 'the name of a state has 1 to 64 letters, digits, dots, dashes or underscores')
    return records.map((record) => ({ ...record, name }))
  },

  evolve(states: AppStates, event: AppStateEvent): AppStates {
    try {
      return new Map(states).set(event.name, historyOfAppState(states, event.name).after(event))
    } catch {
      // The error is not passed on, because it may quote the state.
      throw new ClusterError(
        'JOURNAL_UNREADABLE',
        'the log holds a state of the host that this version cannot read; use the version that wrote it',
      )
    }
  },

  *history(states) {
    for (const [name, history] of states) for (const record of history.records()) yield { ...record, name }
  },

  readers: { none: 'The manager gives no access because of the state of its host.' },
  incidents: {
    breakIn: (states, { isManager }) =>
      (isManager ? [...states.keys()] : []).map((name) => ({
        step: {
          kind: 'own-state',
          id: name,
          why: 'the manager could read and change this state of your program; check it with your program',
          command: ['status'],
        },
      })),
    *restore(states) {
      if (states.size > 0)
        yield {
          step: {
            kind: 'own-state',
            id: 'all',
            why: 'The own states of your program have lost their newest events. Check them with your program',
            command: ['status'],
          },
        }
    },
    retirement: { unaffected: 'Only the application knows what its states hold.' },
  },

  kinds: {
    // The effect of an application's event is unknown here, so the event is treated as if it revoked a right.
    'host-recorded': { effect: 'takes' },
    'host-kept': { effect: 'snapshot-only' },
  },
}
