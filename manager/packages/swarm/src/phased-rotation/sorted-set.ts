/** A mutable set that keeps its items sorted, with fast access to the first and the last items. */
export interface SortedSet<Item> {
  readonly size: () => number
  /** Adds an item, which must not be in the set yet. */
  readonly add: (item: Item) => void
  /** Removes the item that compares as equal to `item`, if there is one. */
  readonly remove: (item: Item) => void
  readonly clear: () => void
  /** Yields the items in ascending order. Do not change the set during the iteration. */
  readonly values: () => Generator<Item, void, void>
  /**
   * Counts the items at the end of the set for which `holds` is true. If it is true for one item, it must be true for
   * all later items.
   */
  readonly countLast: (holds: (item: Item) => boolean) => number
}

/**
 * The maximum number of items in a chunk. So adding an item moves at most this many references. A set of 10,000 items
 * has about 100 chunks.
 */
const MAX_CHUNK = 128

/**
 * Creates an empty {@link SortedSet}, ordered by `compare`. No two items may compare as equal. Adding or removing an
 * item takes about twenty comparisons.
 */
export function createSortedSet<Item>(compare: (a: Item, b: Item) => number): SortedSet<Item> {
  // No chunk is ever empty.
  const chunks: Item[][] = []
  let size = 0

  /**
   * Returns the index of the first element for which `isPast` is true, by binary search. `isPast` must be true for all
   * later elements too.
   */
  const firstOf = <Each>(list: readonly Each[], isPast: (each: Each) => boolean): number => {
    let low = 0
    let high = list.length
    while (low < high) {
      const middle = (low + high) >> 1
      const each = list[middle]
      if (each !== undefined && isPast(each)) high = middle
      else low = middle + 1
    }
    return low
  }
  const endsFrom = (isPast: (item: Item) => boolean): number =>
    firstOf(chunks, (chunk) => {
      const last = chunk.at(-1)
      return last !== undefined && isPast(last)
    })

  return {
    size: () => size,
    clear: () => {
      chunks.length = 0
      size = 0
    },
    add: (item) => {
      const isPast = (each: Item): boolean => compare(each, item) >= 0
      size += 1
      const at = Math.min(endsFrom(isPast), Math.max(0, chunks.length - 1))
      const chunk = chunks[at]
      if (chunk === undefined) {
        chunks.push([item])
        return
      }
      chunk.splice(firstOf(chunk, isPast), 0, item)
      if (chunk.length > MAX_CHUNK) chunks.splice(at + 1, 0, chunk.splice(MAX_CHUNK >> 1))
    },
    remove: (item) => {
      const isPast = (each: Item): boolean => compare(each, item) >= 0
      const at = endsFrom(isPast)
      const chunk = chunks[at]
      const place = chunk === undefined ? -1 : firstOf(chunk, isPast)
      const found = chunk?.[place]
      if (chunk === undefined || found === undefined || compare(found, item) !== 0) return
      size -= 1
      chunk.splice(place, 1)
      if (chunk.length === 0) chunks.splice(at, 1)
    },
    values: function* () {
      for (const chunk of chunks) yield* chunk
    },
    countLast: (holds) => {
      const at = endsFrom(holds)
      const chunk = chunks[at]
      if (chunk === undefined) return 0
      let count = chunk.length - firstOf(chunk, holds)
      for (const { length } of chunks.slice(at + 1)) count += length
      return count
    },
  }
}
