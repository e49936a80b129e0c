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

type Fields = readonly (readonly [name: string, value: unknown])[]

function findNewFields(state: unknown, formerNames: readonly string[] | undefined, initial: EncodedState): Fields {
  if (formerNames === undefined || !hasNamedFields(state)) return []
  const initialState = copyOfState(initial)
  if (!hasNamedFields(initialState)) return []
  const knownNames = new Set(formerNames)
  return Object.entries(initialState).filter(([name]) => !knownNames.has(name) && !Object.hasOwn(state, name))
}

function defineFields(state: unknown, fields: Fields): unknown {
  // An assignment fails for `__proto__`, and for each field of a frozen `Object.prototype`.
  for (const [name, value] of fields)
    Object.defineProperty(state, name, { value, configurable: true, enumerable: true, writable: true })
  return state
}

/** Adds each field of `initial` that is neither in the state nor among the former names. Returns the same state. */
export function addNewFields(
  state: unknown,
  formerNames: readonly string[] | undefined,
  initial: EncodedState,
): unknown {
  return defineFields(state, findNewFields(state, formerNames, initial))
}

/** Like {@link addNewFields}, for a result of `evolve`, which may be frozen or a constant. It does not change that. */
export function withNewFields(
  state: unknown,
  formerNames: readonly string[] | undefined,
  initial: EncodedState,
): unknown {
  const fields = findNewFields(state, formerNames, initial)
  if (fields.length === 0) return state
  return defineFields(Object.setPrototypeOf({ ...(state as object) }, Reflect.getPrototypeOf(state as object)), fields)
}
