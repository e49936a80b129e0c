// Encodes the whole state of `openSecrets`. The removal of a secret writes such a snapshot, to erase the value from the
// storage. To keep that fast, the JSON of the unchanged secrets and grants is cached.

import type { EntryGroup } from '@leastwise/base/immutable-map.ts'
import { eventOfTask, eventsOfSecret, partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { type SecretsState, type StoredEvent, toStoredEvent } from './secrets-state.ts'

const UTF8 = /* @__PURE__ */ new TextEncoder()
/** An item of this size is also cached alone, so that a change in its group does not encode it again. */
const LARGE_ITEM_BYTES = 16 * 1024

/**
 * The JSON of each group of a map, and of each large item. A change replaces the item and its group by new objects, so
 * no snapshot can find a former value here. A string would show the value in a heap snapshot, and a `Buffer` would put
 * it into Node's shared pool.
 */
const jsonByGroup = new WeakMap<object, readonly Uint8Array[]>()
const jsonByLargeItem = new WeakMap<object, Uint8Array>()

type ListEvents<Item> = (item: Item) => readonly StoredEvent[]

/** Yields the JSON of each large item at once, so that the event loop can run in between. The small items are joined. */
function* encodeGroup<Item extends object>(
  { values }: EntryGroup<Item>,
  listEvents: ListEvents<Item>,
): Generator<Uint8Array, void, void> {
  const smallTexts: string[] = []
  for (const item of values) {
    if (!jsonByLargeItem.has(item)) {
      const text = JSON.stringify(listEvents(item)).slice('['.length, -']'.length)
      if (text.length < LARGE_ITEM_BYTES) smallTexts.push(text)
      else jsonByLargeItem.set(item, UTF8.encode(text))
    }
    const largeJson = jsonByLargeItem.get(item)
    if (largeJson !== undefined) yield largeJson
  }
  if (smallTexts.length > 0) yield UTF8.encode(smallTexts.join(','))
}

function* jsonOfGroups<Item extends object>(
  groups: Iterable<EntryGroup<Item>>,
  listEvents: ListEvents<Item>,
): Generator<Uint8Array, void, void> {
  for (const group of groups) {
    const pieces: Uint8Array[] = []
    for (const json of jsonByGroup.get(group) ?? encodeGroup(group, listEvents)) {
      pieces.push(json)
      yield json
    }
    if (!jsonByGroup.has(group)) jsonByGroup.set(group, pieces)
  }
}

/** Yields the events of a snapshot in pieces. Each piece has the JSON of whole events, with commas between them. */
export function* snapshotOfSecrets({ catalogue, grantIds, services }: SecretsState): Generator<Uint8Array, void, void> {
  const parts = partsOf(catalogue)
  // The secrets come first, because the grants refer to them.
  yield* jsonOfGroups(parts.secrets.groups(), (secret) =>
    eventsOfSecret(parts, secret).map((event) => toStoredEvent(event)),
  )
  yield* jsonOfGroups(parts.tasks.groups(), (task) => [
    toStoredEvent(eventOfTask(task), { grantId: grantIds.get(task.id), ...services.get(task.id) }),
  ])
}
