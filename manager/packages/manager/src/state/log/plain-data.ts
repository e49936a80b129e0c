import { ClusterError } from '@leastwise/contract'
import {
  decodePlainData as decode,
  decodePlainDataListItems as decodeListItems,
} from '@leastwise/log/app-state/plain-data.ts'

export { createListWriter, encodePlainData } from '@leastwise/log/app-state/plain-data.ts'

/** @throws {@link ClusterError} `JOURNAL_UNREADABLE` for bytes that `encodePlainData` did not write. */
export const decodePlainData = (bytes: Uint8Array): unknown => decode(bytes, ClusterError)

/**
 * Yields the items of an array that `encodePlainData` or `createListWriter` wrote.
 *
 * @throws {@link ClusterError} `JOURNAL_UNREADABLE` at the first invalid item.
 */
export const decodePlainDataListItems = (list: Uint8Array): Generator<unknown, void, void> =>
  decodeListItems(list, ClusterError)

/** The types that a field can have, by the names that {@link readTypedFields} takes. */
interface FieldTypesByName {
  readonly bigint: bigint
  readonly bytes: Uint8Array
  readonly number: number
  readonly string: string
}

/** Returns the named fields if the value has all of them with the right types; otherwise null. */
export function readTypedFields<const Fields extends Readonly<Record<string, keyof FieldTypesByName>>>(
  value: unknown,
  fields: Fields,
): { readonly [Name in keyof Fields]: FieldTypesByName[Fields[Name]] } | null {
  const members = Object(value) as Readonly<Record<string, unknown>>
  const isThere = ([name, kind]: readonly [string, keyof FieldTypesByName]): boolean =>
    kind === 'bytes' ? members[name] instanceof Uint8Array : typeof members[name] === kind
  if (!Object.entries(fields).every(isThere)) return null
  return Object.fromEntries(Object.keys(fields).map((name) => [name, members[name]])) as never
}
