const FIRST_CAPACITY = 64
/** Each entry has four children, which are adjacent in memory. So the heap is half as deep as a binary heap. */
const LOG_CHILDREN = 2
const CHILDREN = 1 << LOG_CHILDREN

/** A priority queue of numeric ids, ordered by a time for each id. For equal times, the lowest id comes first. */
export interface InstantHeap {
  readonly size: () => number
  /** Returns the time of `id`, or `null` if it is not in the queue. */
  readonly at: (id: number) => number | null
  /** Adds `id` with this time, or changes its time. */
  readonly set: (id: number, at: number) => void
  /** Removes `id`. Returns false if it was not in the queue. */
  readonly remove: (id: number) => boolean
  /** Returns the id with the earliest time, or -1 if the queue is empty. */
  readonly first: () => number
  /** Returns the earliest time, or `Infinity` if the queue is empty. */
  readonly firstAt: () => number
}

/**
 * Creates an empty {@link InstantHeap}. It uses three typed arrays, with 16 bytes for each entry: 8 for the time, 4 for
 * the id, and 4 for the id's position. The arrays double in size when they are full.
 */
export function createInstantHeap(capacity: number = FIRST_CAPACITY): InstantHeap {
  let ats = new Float64Array(capacity)
  let ids = new Int32Array(capacity)
  // For each id, its position in the heap plus 1. It is 0 for an id that is not in the heap.
  let places = new Int32Array(capacity)
  let size = 0

  const put = (place: number, id: number, at: number): void => {
    ats[place] = at
    ids[place] = id
    places[id] = place + 1
  }

  /** Moves an entry up from the position `from` until the heap is in order. Returns the entry's new position. */
  const rise = (from: number, id: number, at: number): number => {
    let place = from
    while (place > 0) {
      const above = (place - 1) >> LOG_CHILDREN
      const aboveAt = ats[above] ?? 0
      const aboveId = ids[above] ?? 0
      if (aboveAt < at || (aboveAt === at && aboveId < id)) break
      put(place, aboveId, aboveAt)
      place = above
    }
    put(place, id, at)
    return place
  }

  /** Moves an entry down from the position `from` until the heap is in order. */
  const sink = (from: number, id: number, at: number): void => {
    let place = from
    for (;;) {
      const first = (place << LOG_CHILDREN) + 1
      if (first >= size) break
      const end = Math.min(first + CHILDREN, size)
      let least = first
      let leastAt = ats[first] ?? 0
      for (let child = first + 1; child < end; child += 1) {
        const childAt = ats[child] ?? 0
        if (childAt < leastAt || (childAt === leastAt && (ids[child] ?? 0) < (ids[least] ?? 0))) {
          least = child
          leastAt = childAt
        }
      }
      const leastId = ids[least] ?? 0
      if (at < leastAt || (at === leastAt && id < leastId)) break
      put(place, leastId, leastAt)
      place = least
    }
    put(place, id, at)
  }

  const growEntries = (): void => {
    const length = Math.max(FIRST_CAPACITY, ats.length * 2)
    const moreAts = new Float64Array(length)
    moreAts.set(ats)
    ats = moreAts
    const moreIds = new Int32Array(length)
    moreIds.set(ids)
    ids = moreIds
  }

  const growPlaces = (id: number): void => {
    const more = new Int32Array(Math.max(FIRST_CAPACITY, places.length * 2, id + 1))
    more.set(places)
    places = more
  }

  return {
    size: () => size,
    at: (id) => {
      const place = places[id] ?? 0
      return place === 0 ? null : (ats[place - 1] ?? 0)
    },
    set: (id, at) => {
      if (id >= places.length) growPlaces(id)
      const place = places[id] ?? 0
      if (place !== 0) {
        if (rise(place - 1, id, at) === place - 1) sink(place - 1, id, at)
        return
      }
      if (size === ats.length) growEntries()
      size += 1
      rise(size - 1, id, at)
    },
    remove: (id) => {
      const place = (places[id] ?? 0) - 1
      if (place < 0) return false
      places[id] = 0
      size -= 1
      if (place === size) return true
      const lastId = ids[size] ?? 0
      const lastAt = ats[size] ?? 0
      if (rise(place, lastId, lastAt) === place) sink(place, lastId, lastAt)
      return true
    },
    first: () => (size === 0 ? -1 : (ids[0] ?? 0)),
    firstAt: () => (size === 0 ? Infinity : (ats[0] ?? 0)),
  }
}
