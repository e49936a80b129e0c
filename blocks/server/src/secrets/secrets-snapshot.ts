// Encodes the whole state of `openSecrets`. The removal of a secret writes such a snapshot, to erase the value from the
// storage. To keep that fast, the JSON of each unchanged secret and grant is cached.

import {
  type CataloguedSecret,
  eventOfTask,
  eventsOfSecret,
  type GrantedTask,
  partsOf,
} from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { type SecretsState, type StoredEvent, toStoredEvent } from './secrets-state.ts'

const UTF8 = /* @__PURE__ */ new TextEncoder()
const PIECE_BYTES = 64 * 1024

/**
 * The JSON of each item's events, with a comma before each event. A change replaces the frozen item by a new one, so
 * no snapshot can find a former value here. A string would show the value in a heap snapshot, and a `Buffer` would put
 * it into Node's shared pool.
 */
const jsonCache = new WeakMap<CataloguedSecret | GrantedTask, Uint8Array>()

function cachedJsonOf(item: CataloguedSecret | GrantedTask, listEvents: () => readonly StoredEvent[]): Uint8Array {
  let json = jsonCache.get(item)
  if (json === undefined) {
    const texts = listEvents().map((event) => `,${JSON.stringify(event)}`)
    json = UTF8.encode(texts.join(''))
    jsonCache.set(item, json)
  }
  return json
}

/** The secrets come first, because the grants refer to them. */
function* jsonOfItems({ catalogue, grantIds }: SecretsState): Generator<Uint8Array, void, void> {
  const parts = partsOf(catalogue)
  for (const [, secret] of parts.secrets.entries())
    yield cachedJsonOf(secret, () => eventsOfSecret(parts, secret).map((event) => toStoredEvent(event)))
  for (const [taskId, task] of parts.tasks.entries())
    yield cachedJsonOf(task, () => [toStoredEvent(eventOfTask(task), grantIds.get(taskId))])
}

/** Drops the first comma. The result must be a copy, because it is encrypted in place. */
const joinJson = (batch: readonly Uint8Array[]): Buffer => Buffer.concat(batch).subarray(1)

/** Yields the events of a snapshot in pieces. Each piece has the JSON of whole events, with commas between them. */
export function* snapshotOfSecrets(state: SecretsState): Generator<Buffer, void, void> {
  let batch: Uint8Array[] = []
  let batchBytes = 0
  for (const json of jsonOfItems(state)) {
    batch.push(json)
    batchBytes += json.length
    if (batchBytes < PIECE_BYTES) continue
    yield joinJson(batch)
    batch = []
    batchBytes = 0
  }
  if (batch.length > 0) yield joinJson(batch)
}
