// Finds the objects of which an application's state consists.

import { isDate, isMap, isSet } from 'node:util/types'
import { isOpaqueState } from '@leastwise/base'

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

function valuesOf(value: unknown): readonly unknown[] {
  if (isMap(value) || isSet(value)) return [...value.values()]
  return isObject(value) && !ArrayBuffer.isView(value) ? Object.values(value) : []
}

/** Returns the fields of an object whose values are objects. It runs no getter. */
export function objectFieldsOf(object: object): ReadonlyMap<string, object> {
  const fields = new Map<string, object>()
  for (const key of Object.keys(object)) {
    const value: unknown = Object.getOwnPropertyDescriptor(object, key)?.value
    if (isObject(value)) fields.set(key, value)
  }
  return fields
}

/**
 * Whether the result of `evolve` builds on the state before: it is the same object, or shares a member object with it.
 * A wholly new result may be a constant of the application, which the next event must not change. The caller may then
 * replace the result by a copy. An opaque state, such as that of `secretCatalogue`, is immutable, and so needs no copy.
 */
export function continuesState(before: unknown, after: unknown): boolean {
  if (before === after || isOpaqueState(after)) return true
  const kept = new Set(valuesOf(before).filter(isObject))
  return valuesOf(after).some((member) => isOpaqueState(member) || (isObject(member) && kept.has(member)))
}

/** Returns the objects of a state at every depth, including the keys of maps. It leaves out each opaque state. */
export function objectsIn(state: unknown): ReadonlySet<object> {
  const objects = new Set<object>()
  const add = (value: unknown): void => {
    if (isObject(value) && !isOpaqueState(value)) objects.add(value)
  }
  add(state)
  // The loop also visits the objects that it adds.
  for (const object of objects) {
    // A snapshot lacks the added fields of an array or a date. They may be getters, or lead to any part of the program.
    if (isDate(object)) continue
    const values: readonly unknown[] = Array.isArray(object) ? object : valuesOf(object)
    for (const value of values) add(value)
    if (isMap(object)) for (const key of object.keys()) add(key)
  }
  return objects
}
