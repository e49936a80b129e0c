// `evolve` gets only copies, but it can still put one of the application's own objects into the state. A later event may
// then change that object, and a snapshot replaces it by a copy. This file repairs the usual cases, and warns of others.

import { isDate, isMap, isSet } from 'node:util/types'
import { isOpaqueState } from '@leastwise/base'
import { warnOfDecider } from './decider-warnings.ts'
import { copyOfState, type EncodedState, hasEncoding, MAX_SMALL_STATE_BYTES, tryEncodeState } from './state-text.ts'

const CONSTANT_WARNING =
  'evolve has put a constant object of your program into a state. After a snapshot, the state has a copy, which === no longer finds; store a name or a deep copy instead. Ignore this warning if no code compares that object by identity, and evolve never changes it in place'
const CHANGED_INITIAL_WARNING =
  'evolve has put an object of initial into a state, and initial has changed since. The next reset brings removed data back; reset with structuredClone(initial)'
const HIDDEN_FIELD_WARNING =
  'a state has a field that a snapshot loses: one with a symbol as its key, a non-enumerable one, or an added field of an array, a map, a set or a date; use an ordinary field of a plain object, or an entry of a Map'

/** The searches after an opening cover this many bytes, which is enough for a test. They make an event 75% slower. */
const SEARCH_BUDGET_BYTES = 100 * MAX_SMALL_STATE_BYTES
/** Each state that is not searched adds this much to the budget. So a field that appears late is found too. */
const SEARCH_BUDGET_PER_STATE_BYTES = 32

type Fields = Record<string, unknown>

/** The first state of a decider. */
export interface InitialState {
  readonly initial: EncodedState
  /** The application's own `initial`, which `evolve` may put into the state. */
  readonly ownInitial: unknown
}

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null

function membersOf(value: unknown): readonly unknown[] {
  if (isMap(value)) return [...value.keys(), ...value.values()]
  if (isSet(value) || Array.isArray(value)) return [...value]
  return isObject(value) && !ArrayBuffer.isView(value) && !isDate(value) ? Object.values(value) : []
}

/**
 * Returns a copy of a state that was reset with `initial`, `{ ...initial }` or `Object.assign(state, initial)`.
 * Otherwise a later event would fill `initial`, and the next reset would bring the removed data back.
 */
export function copyIfReset({ initial, ownInitial }: InitialState, state: unknown, formerState: unknown): unknown {
  // A decider may spread `initial` into each result. A large table in it would then be copied for each event.
  if (!isObject(ownInitial) || !isObject(state) || initial.bytes > MAX_SMALL_STATE_BYTES) return state
  const sharedKeys = Object.keys(ownInitial).filter((key) => isObject(state[key]) && state[key] === ownInitial[key])
  const hasOnlySharedObjects =
    sharedKeys.length > 0 && Object.values(state).filter(isObject).length === sharedKeys.length
  // Only a copy of the whole state keeps the references between its objects.
  const encoded = state === ownInitial || hasOnlySharedObjects ? tryEncodeState(state) : null
  if (encoded === null) return state
  const copy = copyOfState(encoded) as Fields
  // After a reset in place, only the members are replaced, because the application may hold the state.
  const isInPlace = state === formerState && state !== ownInitial
  return isInPlace && sharedKeys.every((key) => Reflect.set(state, key, copy[key])) ? state : copy
}

/**
 * Whether a result of `evolve` may be a constant that the next event would damage. A result that builds on the former
 * state is none. A frozen result stays as it is, so that a change in place fails alike in a small and a large state.
 */
export function mayBeConstant(result: unknown, formerState: unknown): boolean {
  if (result === formerState || Object.isFrozen(result) || isOpaqueState(result)) return false
  const formerMembers = new Set(membersOf(formerState).filter(isObject))
  return !membersOf(result).some((member) => isOpaqueState(member) || formerMembers.has(member as Fields))
}

/** Returns the objects of a state at every depth. An opaque state, as that of `secretCatalogue`, is immutable. */
function objectsIn(state: unknown): ReadonlySet<object> {
  const isData = (value: unknown): value is Fields => isObject(value) && !isOpaqueState(value)
  const objects = new Set([state].filter(isData))
  // The loop also visits the objects that it adds.
  for (const object of objects) for (const member of membersOf(object).filter(isData)) objects.add(member)
  return objects
}

function hasHiddenField(object: object): boolean {
  // Bytes have a key for each byte, so it would be slow to list their keys.
  if (ArrayBuffer.isView(object)) return false
  const keys = Reflect.ownKeys(object)
  // Immer adds methods to each map and set that it freezes.
  if (isMap(object) || isSet(object) || isDate(object))
    return keys.some((key) => typeof Object.getOwnPropertyDescriptor(object, key)?.value !== 'function')
  // An array lists its indexes first, then `length`, and then each added field.
  if (Array.isArray(object)) return keys.at(-1) !== 'length'
  return keys.length > Object.keys(object).length
}

/** The search that has first seen each object. An object that two searches see is the application's own. */
const firstFinders = /* @__PURE__ */ new WeakMap<object, symbol>()

/** Returns a function that warns of what a snapshot would lose. A test seldom has enough events for a snapshot. */
export function createLossSearch({ initial, ownInitial }: InitialState): (state: unknown, bytes: number) => void {
  const finder = Symbol('search')
  let budget = SEARCH_BUDGET_BYTES
  return (state, bytes) => {
    const cost = Math.max(bytes, initial.bytes, MAX_SMALL_STATE_BYTES)
    if (cost > budget) {
      budget = Math.min(SEARCH_BUDGET_BYTES, budget + SEARCH_BUDGET_PER_STATE_BYTES)
      return
    }
    budget -= cost
    const objects = objectsIn(state)
    const sharesInitial = [ownInitial, ...membersOf(ownInitial)].some((member) => objects.has(member as object))
    if (sharesInitial && !hasEncoding(ownInitial, initial)) warnOfDecider(CHANGED_INITIAL_WARNING)
    for (const object of objects) {
      if (hasHiddenField(object)) warnOfDecider(HIDDEN_FIELD_WARNING)
      if (!firstFinders.has(object)) firstFinders.set(object, finder)
      if (firstFinders.get(object) !== finder) warnOfDecider(CONSTANT_WARNING)
    }
  }
}
