import { BUCKETS, type Buckets, bucketOf, COLUMNS, emptyBuckets, occupied, withBuckets } from './buckets.ts'

type Shard<Value> = ReadonlyMap<string, Value>

/**
 * An immutable map with string keys, split into 4096 shards. A change copies one shard and one row of 64 shards, and
 * shares the rest with the previous map. With 100,000 entries a shard has about 25, so a change copies about 150
 * references.
 *
 * Maps with equal contents have the same structure, whatever the order of their changes. So they can be compared
 * structurally.
 */
export interface ShardedMap<Value> extends Buckets<Shard<Value>> {
  readonly size: number
}

/** Returns an empty map. */
export const emptyShardedMap = <Value>(): ShardedMap<Value> => ({ size: 0, ...emptyBuckets() })

/** Hashes a key with FNV-1a. A final mixing step spreads similar keys over the shards as evenly as random keys. */
function shardNumber(key: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at += 1) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return (hash ^ (hash >>> 13)) & (BUCKETS - 1)
}

const withShard = <Value>(
  map: ShardedMap<Value>,
  number: number,
  shard: Shard<Value>,
  size: number,
): ShardedMap<Value> => ({ size, ...withBuckets(map, [[number, shard.size === 0 ? null : shard]]) })

/** Returns the value for `key`, or `null` if there is none. */
export const lookUp = <Value>(map: ShardedMap<Value>, key: string): Value | null =>
  bucketOf(map, shardNumber(key))?.get(key) ?? null

/** Returns a copy of the map in which `key` has this value. */
export function withEntry<Value>(map: ShardedMap<Value>, key: string, value: Value): ShardedMap<Value> {
  const number = shardNumber(key)
  const shard = new Map(bucketOf(map, number))
  const added = shard.has(key) ? 0 : 1
  return withShard(map, number, shard.set(key, value), map.size + added)
}

/** Returns a copy of the map without `key`, or the same map if it does not have that key. */
export function withoutEntry<Value>(map: ShardedMap<Value>, key: string): ShardedMap<Value> {
  const number = shardNumber(key)
  const shard = new Map(bucketOf(map, number))
  return shard.delete(key) ? withShard(map, number, shard, map.size - 1) : map
}

/** Yields all values of the map, in no defined order. */
export function* valuesOf<Value>(map: ShardedMap<Value>): Generator<Value, void, void> {
  for (const [, shard] of occupied(map)) yield* shard.values()
}

/**
 * Yields the keys that were added, removed or changed between two maps, in no defined order. Shards that both maps
 * share are skipped, so the cost depends on the number of changes. The order of the two arguments does not matter.
 */
export function* changedKeys<Value>(
  before: ShardedMap<Value>,
  after: ShardedMap<Value>,
): Generator<string, void, void> {
  if (before === after) return
  for (let at = 0; at < before.rows.length; at += 1) {
    const old = before.rows[at] ?? null
    const row = after.rows[at] ?? null
    if (old === row) continue
    for (let column = 0; column < COLUMNS; column += 1) {
      const oldShard = old?.[column] ?? null
      const shard = row?.[column] ?? null
      if (oldShard !== shard) yield* changedIn(oldShard, shard)
    }
  }
}

function* changedIn<Value>(before: Shard<Value> | null, after: Shard<Value> | null): Generator<string, void, void> {
  if (after !== null) for (const [key, value] of after) if (before?.get(key) !== value) yield key
  if (before !== null) for (const key of before.keys()) if (after?.has(key) !== true) yield key
}

/**
 * Returns a function that applies `find` to the values in each row of a map, and returns the results. The result for
 * each row is cached, so after a change of the map only the changed rows are processed again.
 *
 * @param find - Gets the values of one row, in no defined order.
 */
export function perRow<Value, Found>(
  find: (values: readonly Value[]) => Found,
): (map: ShardedMap<Value>) => readonly Found[] {
  const known = new WeakMap<object, { readonly found: Found }>()
  return ({ rows }) => {
    const all: Found[] = []
    for (const row of rows) {
      if (row === null) continue
      let answer = known.get(row)
      if (answer === undefined) {
        const values: Value[] = []
        for (const shard of row) if (shard !== null) for (const value of shard.values()) values.push(value)
        answer = { found: find(values) }
        known.set(row, answer)
      }
      all.push(answer.found)
    }
    return all
  }
}
