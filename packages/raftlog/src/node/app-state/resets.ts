// `evolve` starts with a copy of `initial`. But to reset its state, it may return the host's own object. If a later
// event changed that object in place, the next reset would bring the removed data back.

import { MAX_SMALL_STATE_BYTES } from './mutation-guard.ts'
import { isObject, objectsIn } from './state-objects.ts'
import { decodeState, type EncodedState, tryEncodeState } from './state-text.ts'

type Fields = Readonly<Record<string, unknown>>

/** One `initial` of the host, and the keys whose values are objects. */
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
  return Object.keys(state).every((key) => !isObject(state[key]) || state[key] === initial[key])
}

/** Lists the keys whose values are objects. It runs no getter. */
function objectKeysOf(object: object): readonly string[] {
  return Object.keys(object).filter((key) => isObject(Object.getOwnPropertyDescriptor(object, key)?.value))
}

/** Keeps the host's `initial` out of the state where it can, and otherwise notices the damage. */
export class ResetGuard {
  readonly #initials: readonly Fields[]
  readonly #initialText: string
  /** A reset to one of these is copied. */
  readonly #targets: ResetTarget[] = []

  /**
   * @param initials - Each object that the host's functions can reach as `initial`. A journal copies its options, so
   *   `this.initial` is another object than the host's variable.
   * @param encoded - Their content when the state was opened.
   */
  constructor(initials: readonly unknown[], encoded: EncodedState) {
    this.#initials = [...new Set(initials)].filter(isObject) as Fields[]
    this.#initialText = encoded.text
    // A decider may spread `initial` into each result, and a large table in it would then be copied for each event.
    if (encoded.text.length > MAX_SMALL_STATE_BYTES) return
    for (const initial of this.#initials) this.#targets.push({ initial, objectKeys: objectKeysOf(initial) })
  }

  /** Returns a copy of a state that was reset to `initial`, and any other state as it is. */
  copyIfReset(state: unknown): unknown {
    if (!isObject(state)) return state
    for (const target of this.#targets) {
      if (!isResetTo(target, state as Fields)) continue
      // Only a copy of the whole state keeps the references between its objects.
      const text = tryEncodeState(state)
      return text === null ? state : decodeState(text)
    }
    return state
  }

  /** Whether `initial` has changed since the opening, and shares one of these objects with the state. */
  hasChangedInitial(objectsOfState: ReadonlySet<object>): boolean {
    return this.#initials.some((initial) => {
      const text = tryEncodeState(initial)
      if (text === null || text === this.#initialText) return false
      return [...objectsIn(initial)].some((object) => objectsOfState.has(object))
    })
  }
}
