// A journal that has a snapshot no longer reads `initial`. So a field that an application adds to `initial` without a
// new `version` appears in a small test, and is missing in production.
//
// The stored data cannot show this mistake. It does not have the former `initial`, and a snapshot also lacks a field
// that `evolve` has removed. But the test of an update opens one journal with both deciders, and this file compares them.

import { resolve } from 'node:path'
import { plainClassOf, warnUnchecked } from '@leastwise/base'
import type { StateHistory } from '../app-state/history.ts'
import { MAX_SMALL_STATE_BYTES } from '../app-state/mutation-guard.ts'
import type { VersionedDecider } from '../app-state/rules.ts'
import { isObject } from '../app-state/state-objects.ts'
import { decodeState } from '../app-state/state-text.ts'

const ADDED_FIELD_WARNING =
  'initial has a new field since this journal was last opened, but version is the same. A journal that has a snapshot will lack that field; raise version, and add the field in migrate'

/** A test needs few entries, whereas a server may open a journal for each of its customers. */
const MAX_REMEMBERED_JOURNALS = 100

/** The options that say where a journal is. */
interface Place {
  readonly directory: string
  readonly store?: object
  readonly name?: string
}

/** The decider with which a journal was last opened, by the journal's directory or name. */
type Openings = Map<string, { readonly version: number; readonly initialText: string }>

const openingsOfDirectories: Openings = /* @__PURE__ */ new Map()
const openingsByStore = /* @__PURE__ */ new WeakMap<object, Openings>()

function openingsOf(store: object | undefined): Openings {
  if (store === undefined) return openingsOfDirectories
  const openings: Openings = openingsByStore.get(store) ?? new Map()
  openingsByStore.set(store, openings)
  return openings
}

/** Returns the names of the fields of an encoded state; null if the state is no plain object. */
function fieldNamesOf(text: string): readonly string[] | null {
  const state = decodeState(text)
  return isObject(state) && plainClassOf(state) === 'Object' ? Object.keys(state) : null
}

function hasAddedField(formerText: string, text: string): boolean {
  const formerNames = fieldNamesOf(formerText)
  const names = fieldNamesOf(text) ?? []
  return formerNames !== null && names.some((name) => !formerNames.includes(name))
}

/** Warns if this process has opened the same journal with the same version, and with an `initial` that lacked a field. */
export function warnOfAddedFields(place: Place, { version, initial }: VersionedDecider, stored: StateHistory): void {
  const openings = openingsOf(place.store)
  const key = place.store === undefined ? resolve(place.directory) : (place.name ?? '')
  const former = openings.get(key)
  openings.delete(key)
  if (initial.bytes > MAX_SMALL_STATE_BYTES) return
  openings.set(key, { version, initialText: initial.text })
  const [oldestKey = key] = openings.keys()
  if (openings.size > MAX_REMEMBERED_JOURNALS) openings.delete(oldestKey)

  // Tests often use one directory for several journals, and empty it in between.
  const isContinued = former?.version === version && stored.length > 0
  if (isContinued && hasAddedField(former.initialText, initial.text)) warnUnchecked(ADDED_FIELD_WARNING)
}
