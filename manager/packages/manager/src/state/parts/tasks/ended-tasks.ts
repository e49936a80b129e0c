import { emptyImmutableMap, type ImmutableMap, lookUpEntry, withEntry, withoutEntry } from '@leastwise/base'

/** The ended tasks, in the order in which they ended. The oldest task can be found without scanning the list. */
export interface EndedTasks {
  readonly places: ImmutableMap<number>
  readonly ids: ImmutableMap<string>
  /** The lowest position that may still hold a task. */
  readonly first: number
  readonly next: number
}

export const noEndedTasks: EndedTasks = { places: emptyImmutableMap(), ids: emptyImmutableMap(), first: 0, next: 0 }

/** Adds a task. Returns the same object if the task is in the list already. */
export function withEndedTask(ended: EndedTasks, id: string): EndedTasks {
  const { places, ids, first, next } = ended
  if (lookUpEntry(places, id) !== null) return ended
  return { places: withEntry(places, id, next), ids: withEntry(ids, String(next), id), first, next: next + 1 }
}

/** Removes a task. Returns the same object if the task is not in the list. */
export function withoutEndedTask(ended: EndedTasks, id: string): EndedTasks {
  const place = lookUpEntry(ended.places, id)
  if (place === null) return ended
  const places = withoutEntry(ended.places, id)
  if (places.size === 0) return noEndedTasks
  const ids = withoutEntry(ended.ids, String(place))
  let { first } = ended
  while (lookUpEntry(ids, String(first)) === null) first += 1
  return { ...ended, places, ids, first }
}

/** Yields the ids in the order in which the tasks ended. */
export function* endedTaskIds({ ids, first, next }: EndedTasks): Generator<string, void, void> {
  for (let place = first; place < next; place += 1) {
    const id = lookUpEntry(ids, String(place))
    if (id !== null) yield id
  }
}
