import { writeJson } from '../json/canonical-json.ts'
import { isObject } from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'

/** One difference between a role's published metadata and its draft. */
export interface Change {
  /** The path of the JSON member that changes, such as `targets/greet` or `roles/root`. */
  readonly member: string
  /** The new value as JSON text, or `null` if the member is removed. */
  readonly to: string | null
}

const EVERY_TIME: ReadonlySet<string> = new Set(['version', 'expires'])

const textOf = (value: Json | undefined): string | null =>
  value === undefined ? null : new TextDecoder().decode(writeJson(value))

/** Lists the differences between two bodies of metadata, two levels deep. It ignores `version` and `expires`. */
export function changesOf(before: JsonObject | null, after: JsonObject): readonly Change[] {
  const from: JsonObject = before ?? new Map()
  return [...new Set([...from.keys(), ...after.keys()])].flatMap((name) => {
    const [one, other] = [from.get(name), after.get(name)]
    if (EVERY_TIME.has(name)) return []
    if (!isObject(other)) return textOf(one) === textOf(other) ? [] : [{ member: name, to: textOf(other) }]
    const inner: JsonObject = isObject(one) ? one : new Map()
    return [...new Set([...inner.keys(), ...other.keys()])]
      .filter((member) => textOf(inner.get(member)) !== textOf(other.get(member)))
      .map((member) => ({ member: `${name}/${member}`, to: textOf(other.get(member)) }))
  })
}
