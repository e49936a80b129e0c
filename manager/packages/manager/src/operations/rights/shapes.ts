import type { ZoneView } from '../../state/rights/zone-contents.ts'
import { findWording } from '../../state/wording/wording.ts'
import { hideOtherZones } from './zone-sight.ts'

/** Returns what a caller with `ownZoneOnly` sees of a value, or undefined if the caller sees none of it. */
export type Shape<Value> = (value: Value, view: ZoneView) => unknown

type KeyOfAny<Value> = Value extends unknown ? keyof Value & string : never

/** For a value that has no fields, or is the same for all zones. */
export const whole: Shape<unknown> = (value) => value

/** Adds the field that has a sentence of the manager. A sentence without a wording is hidden, as its items are unknown. */
export const withSentence =
  <Value extends object>(field: NoInfer<KeyOfAny<Value>>, shape: Shape<Value>): Shape<Value> =>
  (value, view) => {
    const [shown, wording] = [shape(value, view) as object, findWording(value)]
    if (Reflect.get(value, field) === undefined) return shown
    return {
      ...shown,
      [field]: wording === undefined ? 'the reason may name another zone' : hideOtherZones(view, wording),
    }
  }

/** Keeps only the named fields. So a new field of an answer is hidden until somebody lists it. */
export function fields<Value>(
  names: readonly NoInfer<KeyOfAny<Value>>[],
  nested: NoInfer<{ readonly [Name in keyof Value]?: Shape<NonNullable<Value[Name]>> }> = {},
): Shape<Value> {
  const shapes = new Map<string, unknown>([...names.map((name) => [name, whole] as const), ...Object.entries(nested)])
  return (value, view) => {
    const shown: Record<string, unknown> = {}
    for (const [name, one] of Object.entries(value as Readonly<Record<string, unknown>>)) {
      const shape = shapes.get(name) as Shape<unknown> | undefined
      const part = one === null || one === undefined ? shape && one : shape?.(one, view)
      if (part !== undefined) shown[name] = part
    }
    return shown
  }
}

export const only =
  <Value>(isSeen: (value: Value, view: ZoneView) => boolean, shape: Shape<NoInfer<Value>> = whole): Shape<Value> =>
  (value, view) =>
    isSeen(value, view) ? shape(value, view) : undefined

export const ofZone = <Value extends { readonly zone?: string | null }>(shape: Shape<Value>): Shape<Value> =>
  only<Value>(({ zone }, view) => zone === view.zone, shape)

export const each =
  <Value>(shape: Shape<Value>): Shape<readonly Value[]> =>
  (values, view) =>
    values.map((value) => shape(value, view)).filter((one) => one !== undefined)
