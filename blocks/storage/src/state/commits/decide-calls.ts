// Decides the calls that share one write. Each call sees the events of those before it, and a refused call leaves no
// event behind. Nothing is stored or resolved here, so the same calls can be decided again after a lost race.

import { type Decide, EMPTY_RECORD } from './state-types.ts'

/** A record takes no further call above this length. That bounds its size, and the time for which it is decided. */
const MAX_SHARED_LENGTH = 96 * 1024

/** What a group of calls wants to store. */
export interface Decision<State, Event> {
  readonly events: readonly Event[]
  /** The list `events` as JSON. */
  readonly json: string
  /** The state after the events. */
  readonly state: State
  /** Whether a store needs a record for this decision. That may be so even without events. */
  readonly needsRecord: boolean
  /** The number of calls that were not refused. */
  readonly accepted: number
}

/**
 * What a caller asks for. `decide` returns the events of the call.
 *
 * - `change`: a `commit` or a `rewrite`. Even without events, it must be sure that no failed write arrives after it.
 * - `read`: a `sync`, which only wants the newest state.
 * - `read-with-housekeeping`: a `sync` that also stores the events that are due, such as the time.
 */
export type CallRequest<State, Event> =
  | { readonly kind: 'change' | 'read-with-housekeeping'; readonly decide: Decide<State, Event> }
  | { readonly kind: 'read' }

export interface Call<State, Event> {
  readonly request: CallRequest<State, Event>
  readonly resolve: (state: State) => void
  readonly reject: (error: unknown) => void
}

/**
 * What a call gets if the write succeeds: the state after its events, or the error of its `decide`. `writes` says
 * whether the call needs that write.
 */
export type Outcome<State, Event> = { readonly call: Call<State, Event> } & (
  | { readonly state: State; readonly writes: boolean }
  | { readonly refusal: unknown }
)

export interface DecisionRules<State, Event> {
  readonly evolve: (state: State, event: Event) => State
  /** Whether the write stores the whole state. Any number of calls can then share it, and each call needs it. */
  readonly isRewrite?: boolean
}

/** Decides as many of the calls as fit into one record. */
export function decideCalls<State, Event>(
  { evolve, isRewrite = false }: DecisionRules<State, Event>,
  calls: readonly Call<State, Event>[],
  stateBefore: State,
): Decision<State, Event> & { readonly outcomes: readonly Outcome<State, Event>[] } {
  const events: Event[] = []
  const outcomes: Outcome<State, Event>[] = []
  let state = stateBefore
  /** The JSON of `events`, without the brackets. */
  let eventsJson = ''
  let accepted = 0
  let needsRecord = false

  const addEvents = (callEvents: readonly Event[]): void => {
    // These two steps may throw, so they come before anything is added.
    const callJson = JSON.stringify(callEvents).slice(1, -1)
    state = callEvents.reduce((earlierState, event) => evolve(earlierState, event), state)
    if (eventsJson !== '') eventsJson += ','
    eventsJson += callJson
    for (const event of callEvents) events.push(event)
  }
  for (const call of calls) {
    const isRecordFull = !isRewrite && eventsJson.length > MAX_SHARED_LENGTH
    if (isRecordFull) break
    try {
      const callEvents = call.request.kind === 'read' ? [] : call.request.decide(state)
      if (callEvents.length > 0) addEvents(callEvents)
      accepted += 1
      const callNeedsRecord = callEvents.length > 0 || callEvents === EMPTY_RECORD
      needsRecord ||= callNeedsRecord
      outcomes.push({ call, state, writes: isRewrite || callNeedsRecord })
    } catch (refusal) {
      outcomes.push({ call, refusal })
    }
  }
  return { events, json: `[${eventsJson}]`, state, needsRecord, accepted, outcomes }
}
