// A replay from a snapshot does not begin with `initial`, so it would lack a field that the application has added there.
// A snapshot therefore lists the names that `initial` had. That list tells a new field from one that `evolve` has removed.
// A replay that begins with the decider `previous` would lack that field too, and takes the names from that decider.

import { isOpaqueState, plainClassOf } from '@leastwise/base'
import { copyOfState, type EncodedState } from './state-text.ts'

function hasNamedFields(state: unknown): state is Record<string, unknown> {
  if (typeof state !== 'object' || state === null || isOpaqueState(state)) return false
  return plainClassOf(state) === 'Object' || Object.getPrototypeOf(state) === null
}

/** Returns the names of the top-level fields; undefined if the state is no plain object. */
export const fieldNamesOf = (state: unknown): readonly string[] | undefined =>
  hasNamedFields(state) ? Object.keys(state) : undefined

/**
 * Returns the state with each field of `initial` that is neither in that state nor among the former names. It changes
 * the state in place, unless that is frozen.
 */
export function withNewFields(
  state: unknown,
  formerNames: readonly string[] | undefined,
  initial: EncodedState,
): unknown {
  if (formerNames === undefined || !hasNamedFields(state)) return state
  const initialState = copyOfState(initial)
  if (!hasNamedFields(initialState)) return state
  const knownNames = new Set(formerNames)
  const fields = Object.entries(initialState).filter(([name]) => !knownNames.has(name) && !Object.hasOwn(state, name))
  if (fields.length === 0) return state
  const result = Object.isExtensible(state) ? state : { ...state }
  for (const [name, value] of fields) {
    // An assignment fails for `__proto__`, and for each field of a frozen `Object.prototype`.
    Object.defineProperty(result, name, { value, configurable: true, enumerable: true, writable: true })
  }
  return result
}
