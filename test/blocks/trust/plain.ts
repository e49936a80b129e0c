import type { Json } from '../../../blocks/trust/src/index.ts'

/** A value that was read strictly, as `JSON.parse` gives it. */
export function plainOf(value: Json): unknown {
  if (value instanceof Map)
    return Object.fromEntries(
      [...(value as ReadonlyMap<string, Json>)].map(([name, member]) => [name, plainOf(member)]),
    )
  return Array.isArray(value) ? (value as readonly Json[]).map(plainOf) : value
}
