// The versions of one secret's value, and how events change them. One version is current, and a second one is valid
// during a rotation. An erased version keeps its number and times, but not its bytes. `decide-values.ts` has the
// rules.

import { isStoredTrue, toBytes } from '@leastwise/base'
import { MAX_VERSIONS } from '../limits.ts'
import { Secret } from '../secret.ts'
import type { KeptVersion, ValueUpdated } from './catalogue-events.ts'

/**
 * Copies the value of an event into a `Secret`. It throws if the value is not bytes, as after a round trip through
 * JSON, which would otherwise give an empty value.
 */
export function valueOfEvent(value: Uint8Array): Secret {
  return Secret.copyOf(toBytes('the value in an event (store events with encodeCatalogueEvent)', value))
}

/** The number of former values that a secret keeps, unless an update sets `keep`. */
const DEFAULT_KEPT_VALUES = 2

/** One version of a secret's value, as the catalogue holds it in memory. */
export interface ValueVersion extends Omit<KeptVersion, 'value'> {
  /** The value, or `null` after the version was retired (erased). */
  readonly value: Secret | null
}

/** All versions of one secret's value, oldest first, and the numbers of the valid ones. */
export interface SecretValues {
  readonly current: number
  /** During a rotation, the second valid version is `next` before the switch, and `previous` after it. */
  readonly next: number | null
  readonly previous: number | null
  /** How many former values are kept. */
  readonly keep: number
  readonly versions: readonly ValueVersion[]
}

export const versionOf = ({ versions }: SecretValues, valueVersion: number): ValueVersion | null =>
  versions.find((version) => version.valueVersion === valueVersion) ?? null

export const newestVersion = ({ versions }: SecretValues): number => versions.at(-1)?.valueVersion ?? 0

/** Follows rollbacks back to the version that first had this value. Without a rollback, that is `valueVersion`. */
export function originOf(values: SecretValues, valueVersion: number): number {
  const from = versionOf(values, valueVersion)?.from
  return from === undefined ? valueVersion : originOf(values, from)
}

/** Whether a rotation was switched and then rolled back: the current value is older than the other valid one. */
export const isGoingBack = (values: SecretValues): boolean =>
  values.previous !== null && originOf(values, values.current) < originOf(values, values.previous)

/**
 * Returns a version that still stores the value of `valueVersion`: that version itself, or one that is linked to it by
 * rollbacks. Returns null if there is none.
 */
export function holderOf(values: SecretValues, valueVersion: number): ValueVersion | null {
  const namedVersion = versionOf(values, valueVersion)
  if (namedVersion === null) return null
  if (namedVersion.value !== null) return namedVersion
  const origin = originOf(values, valueVersion)
  return (
    values.versions.find((version) => version.value !== null && originOf(values, version.valueVersion) === origin) ??
    null
  )
}

/** Returns the versions of a new secret, which has only version 1. */
export const firstValue = (value: Secret, at: number): SecretValues => ({
  current: 1,
  next: null,
  previous: null,
  keep: DEFAULT_KEPT_VALUES,
  versions: [{ valueVersion: 1, value, sizeBytes: value.sizeBytes, at }],
})

/** Makes room for one more version. If the list is full, it drops the oldest erased version. */
function withRoom(versions: readonly ValueVersion[]): readonly ValueVersion[] {
  if (versions.length < MAX_VERSIONS) return versions
  const oldestErased = versions.findIndex(({ value }) => value === null)
  return versions.filter((_, index) => index !== oldestErased)
}

export function withUpdate(values: SecretValues, event: ValueUpdated): SecretValues {
  const { valueVersion, at, from, expiresAt, keep = values.keep } = event
  const value = event.value === undefined ? versionOf(values, event.from)?.value : valueOfEvent(event.value)
  if (value === undefined || value === null) return values
  const newVersion: ValueVersion = {
    valueVersion,
    value,
    sizeBytes: value.sizeBytes,
    at,
    ...(from === undefined ? {} : { from }),
    ...(expiresAt === undefined ? {} : { expiresAt }),
  }
  const versions = [...withRoom(values.versions), newVersion]
  if (isStoredTrue(event.next)) return { ...values, keep, versions, next: valueVersion }
  // After the switch of a rotation, two values stay valid. So a rollback keeps the replaced version as `previous`.
  const previous = values.previous === null ? null : values.current
  return { ...values, keep, versions, current: valueVersion, previous }
}

export const withSwitch = (values: SecretValues): SecretValues =>
  values.next === null ? values : { ...values, current: values.next, next: null, previous: values.current }

/** Erases the value of a version. If that was the second valid value, the rotation ends. */
export function withoutValue(values: SecretValues, valueVersion: number, at: number): SecretValues {
  const wasNext = values.next === valueVersion
  const erase = (version: ValueVersion): ValueVersion => ({
    ...version,
    value: null,
    retiredAt: at,
    ...(wasNext && { withdrawn: true }),
  })
  return {
    ...values,
    next: wasNext ? null : values.next,
    previous: values.previous === valueVersion ? null : values.previous,
    versions: values.versions.map((version) => (version.valueVersion === valueVersion ? erase(version) : version)),
  }
}
