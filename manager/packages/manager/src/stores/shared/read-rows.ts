import { errorCodeOf } from '@leastwise/contract'
import type { KeyRange, KeyValueStore } from '@leastwise/raftlog-etcd'

/** The values of rows, by key. */
export type RowsByKey = ReadonlyMap<string, Uint8Array>

export async function readRows(client: KeyValueStore, range: KeyRange, signal: AbortSignal): Promise<RowsByKey> {
  return new Map((await client.range(range, { signal })).kvs.map(({ key, value }) => [key, value]))
}

/** Yields the rows of a key range immediately, and again after each change. The watch continues after a compaction. */
export async function* followRows(
  client: KeyValueStore,
  range: KeyRange,
  signal: AbortSignal,
): AsyncGenerator<RowsByKey, never, void> {
  for (;;) {
    const { kvs, revision } = await client.range(range, { signal })
    const rows = new Map(kvs.map(({ key, value }) => [key, value]))
    yield rows
    try {
      for await (const { events } of client.watch(range, revision + 1n, { signal })) {
        for (const { kind, key, value } of events)
          if (kind === 'put') rows.set(key, value)
          else rows.delete(key)
        yield rows
      }
    } catch (error) {
      if (errorCodeOf(error) !== 'ETCD_COMPACTED') throw error
    }
  }
}
