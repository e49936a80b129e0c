// Warns of what a state has, but its copy from a snapshot will lack. A test seldom has enough events for a snapshot, so
// such a program would pass its tests, and go wrong at a later restart.

import { isMap, isSet } from 'node:util/types'
import { isOpaqueState, warnUnchecked } from '@leastwise/base'
import { isObject, membersOf } from './replica.ts'

const CONSTANT_WARNING =
  'evolve has put a constant object of your program into a state. After a snapshot, === no longer finds it, and evolve must never change it; store a name or a deep copy instead'
const HIDDEN_FIELD_WARNING =
  'a state has a field that a snapshot loses: one with a symbol as its key, a non-enumerable one, or one of an array that is not an index; use an ordinary field of an object, or a Map'

/** That is enough for a test. A search at each event would make a small state up to 75% slower. */
const MAX_SEARCHES = 100

/**
 * The search that has first seen each object. `evolve` gets only copies, so an object in two journals is the host's
 * own. That shows when a process opens a second journal, or the same one again, as tests do.
 */
const firstFinders = /* @__PURE__ */ new WeakMap<object, LossSearch>()

function hasHiddenField(object: object, members: readonly unknown[]): boolean {
  // Immer adds methods to each map and set that it freezes.
  if (isMap(object) || isSet(object)) return false
  // An array also has the field `length`.
  return Reflect.ownKeys(object).length > (Array.isArray(object) ? object.length + 1 : members.length)
}

/** Searches the first states of one journal, or of one own state of a manager. */
export class LossSearch {
  #searchesLeft = MAX_SEARCHES

  /** The time grows with the number of objects, so pass only a small state. */
  warnOf(state: unknown): void {
    if (this.#searchesLeft === 0) return
    this.#searchesLeft -= 1
    const objects = new Set([state].filter(isObject))
    // The loop also visits the objects that it adds.
    for (const object of objects) {
      if (isOpaqueState(object) || ArrayBuffer.isView(object)) continue
      const members = membersOf(object)
      if (hasHiddenField(object, members)) warnUnchecked(HIDDEN_FIELD_WARNING)
      if (!firstFinders.has(object)) firstFinders.set(object, this)
      else if (firstFinders.get(object) !== this) warnUnchecked(CONSTANT_WARNING)
      for (const member of members) if (isObject(member)) objects.add(member)
    }
  }
}
