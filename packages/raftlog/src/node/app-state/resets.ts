// `evolve` starts with a copy of `initial`. But to reset its state, it may return the application's own object. If a
// later event changed that object in place, the next reset would bring the removed data back.

import { MAX_SMALL_STATE_BYTES } from './mutation-guard.ts'
import { isObject, objectFieldsOf, objectsIn } from './state-objects.ts'
import { decodeState, type EncodedState, tryEncodeState } from './state-text.ts'

/** No search can afford an `initial` with a longer text, so the guard does not keep it in memory. */
const MAX_WATCHED_INITIAL_LENGTH = 100 * MAX_SMALL_STATE_BYTES

type Fields = Readonly<Record<string, unknown>>

/** The application's `initial`, and its keys whose values are objects. The key of a getter is not among them. */
interface ResetTarget {
  readonly initial: Fields
  readonly objectKeys: readonly string[]
}

/** Whether a state is `initial`, or has only objects of it, as `{ ...initial }` and `Object.assign(state, initial)`. */
function isResetTo({ initial, objectKeys }: ResetTarget, state: Fields): boolean {
  if (state === initial) return true
  // This comes first, because a state may have very many keys.
  const sharesObject = objectKeys.some((key) => state[key] === initial[key])
  if (!sharesObject) return false
  return Object.keys(state).every(
    (key) => !isObject(state[key]) || (objectKeys.includes(key) && state[key] === initial[key]),
  )
}

/** Gives a state the objects of its copy. Returns false if the state is read-only. */
function adoptObjects({ objectKeys }: ResetTarget, state: Fields, copy: Fields): boolean {
  return objectKeys.filter((key) => isObject(state[key])).every((key) => Reflect.set(state, key, copy[key]))
}

/** Keeps the application's `initial` out of the state where it can, and otherwise notices the damage. */
export class ResetGuard {
  readonly #initialText: string
  /** A reset to this is copied. */
  readonly #target: ResetTarget | null = null
  /** The application's `initial`, for as long as it is cheap to check. */
  #watched: object | null = null

  /**
   * @param initial - The application's own object, and not a copy of it.
   * @param encoded - Its content when the state was opened.
   */
  constructor(initial: unknown, { text }: EncodedState) {
    this.#initialText = text
    if (!isObject(initial)) return
    if (text.length <= MAX_WATCHED_INITIAL_LENGTH) this.#watched = initial
    // A decider may spread `initial` into each result, and a large table in it would then be copied for each event.
    if (text.length > MAX_SMALL_STATE_BYTES) return
    this.#target = { initial: initial as Fields, objectKeys: [...objectFieldsOf(initial).keys()] }
  }

  /**
   * Returns a copy of a state that was reset to `initial`, and any other state as it is.
   *
   * @param formerState - The argument of the application's function. If that was reset in place, only its members are
   *   replaced, because the application may hold it.
   */
  copyIfReset(state: unknown, formerState: unknown): unknown {
    const target = this.#target
    const isReset = target !== null && isObject(state) && isResetTo(target, state as Fields)
    if (!isReset) return state
    // Only a copy of the whole state keeps the references between its objects.
    const text = tryEncodeState(state)
    if (text === null) return state
    const copy = decodeState(text)
    const isResetInPlace = state === formerState && state !== target.initial
    return isResetInPlace && adoptObjects(target, state as Fields, copy as Fields) ? state : copy
  }

  /** Whether `initial` has changed since the opening, and shares one of these objects with the state. */
  hasChangedInitial(objectsOfState: ReadonlySet<object>): boolean {
    const initial = this.#watched
    const text = tryEncodeState(initial)
    // The application may go on using its object, for example as a cache that grows.
    if (text === null || text.length > MAX_WATCHED_INITIAL_LENGTH) this.#watched = null
    if (text === null || text === this.#initialText) return false
    return [...objectsIn(initial)].some((object) => objectsOfState.has(object))
  }
}
