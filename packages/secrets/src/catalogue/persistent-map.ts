import {
  checkStringOrNumber,
  diffMaps,
  type EntryGroup,
  emptyImmutableMap,
  entriesOfMap,
  groupsOfMap,
  type ImmutableMap,
  lookUpEntry,
  withEntry,
  withoutEntry,
} from '@leastwise/base'

/** A caller in plain JavaScript may use numbers as ids. The entries keep them as they are. */
function toKey(id: number | string): string {
  checkStringOrNumber('an id', id)
  return String(id)
}

/** Wraps an {@link ImmutableMap} for the catalogue. It checks each id, and a printed state shows none of its entries. */
export class PersistentMap<V> {
  readonly #map: ImmutableMap<V>
  readonly size: number

  private constructor(map: ImmutableMap<V>) {
    this.#map = map
    this.size = map.size
  }

  static empty<V>(): PersistentMap<V> {
    return new PersistentMap(emptyImmutableMap<V>())
  }

  get(key: string): V | undefined {
    return lookUpEntry(this.#map, toKey(key)) ?? undefined
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  with(key: string, value: V): PersistentMap<V> {
    return new PersistentMap(withEntry(this.#map, toKey(key), value))
  }

  without(key: string): PersistentMap<V> {
    return this.size > 0 && this.has(key) ? new PersistentMap(withoutEntry(this.#map, toKey(key))) : this
  }

  /** Returns the keys that were added, removed or changed since `before`. The time grows with the number of changes. */
  changedSince(before: PersistentMap<V>): readonly string[] {
    return diffMaps(before.#map, this.#map).map(({ key }) => key)
  }

  entries(): Generator<readonly [key: string, value: V], void, void> {
    return entriesOfMap(this.#map)
  }

  groups(): Generator<EntryGroup<V>, void, void> {
    return groupsOfMap(this.#map)
  }
}
