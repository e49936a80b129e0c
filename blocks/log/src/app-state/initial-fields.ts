// A replay from a snapshot does not begin with `initial`, so it would lack a field that the application has added there.
// A snapshot therefore lists the names that `initial` had. That list tells a new field from one that `evolve` has removed.

import { isOpaqueState, plainClassOf } from '@leastwise/base'
import { copyOfState, type EncodedState } from './state-text.ts'

function hasNamedFields(state: unknown): state is Record<string, unknown> {
  if (typeof state !== 'object' || state === null || isOpaqueState(state)) return false
  return plainClassOf(state) === 'Object' || Object.getPrototypeOf(state) === null
}

/** Returns the names of the top-level fields; undefined if the state is no plain object. */
export const fieldNamesOf = (state: unknown): readonly string[] | undefined =>
  hasNamedFields(state) ? Object.keys(state) : undefined

/** Adds each field of `initial` that neither the state nor the list of its snapshot has. */
export function addNewFields(state: unknown, storedNames: readonly string[], initial: EncodedState): void {
  const initialState = copyOfState(initial)
  if (!hasNamedFields(state) || !hasNamedFields(initialState)) return
  const knownNames = new Set(storedNames)
  for (const [name, value] of Object.entries(initialState)) {
    if (knownNames.has(name) || Object.hasOwn(state, name)) continue
    // An assignment fails for `__proto__`, and for each field of a frozen `Object.prototype`.
    Object.defineProperty(state, name, { value, configurable: true, enumerable: true, writable: true })
  }
}
