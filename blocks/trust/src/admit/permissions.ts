import { matchesGlob } from '../glob.ts'
import { namesIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'

/**
 * Patterns of the resources that a task may have, by kind, such as `secrets`, `identity` or `environment`. In a
 * pattern, `*` matches any characters except a slash.
 */
export type Permissions = Readonly<Record<string, readonly string[]>>

/**
 * Reads {@link Permissions} from signed metadata.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function readPermissions(members: JsonObject): Permissions {
  return Object.fromEntries([...members.keys()].map((kind) => [kind, namesIn(members, kind)]))
}

/** Returns each wanted item that no pattern permits, as `KIND: ITEM`. */
export const excessOf = (wants: Permissions, may: Permissions): readonly string[] =>
  Object.entries(wants).flatMap(([kind, items]) => {
    const patterns = Object.hasOwn(may, kind) ? (may[kind] ?? []) : []
    return items.flatMap((item) => (patterns.some((pattern) => matchesGlob(pattern, item)) ? [] : `${kind}: ${item}`))
  })
