const ROWS = 64
export const COLUMNS = 64

/** The number of buckets in a {@link Buckets} table. With a million entries, each bucket holds about 244. */
export const BUCKETS: number = ROWS * COLUMNS

/** An immutable table of 4096 buckets in 64 rows. Replacing a bucket copies one row, and shares the other rows. */
export interface Buckets<Bucket> {
  readonly rows: readonly (readonly (Bucket | null)[] | null)[]
}

/** Returns a table in which all buckets are empty. */
export const emptyBuckets = <Bucket>(): Buckets<Bucket> => ({ rows: new Array<null>(ROWS).fill(null) })

/** Returns the bucket with this number, or `null` if it is empty. */
export const bucketOf = <Bucket>(buckets: Buckets<Bucket>, number: number): Bucket | null =>
  buckets.rows[number >> 6]?.[number & 63] ?? null

/** Returns a copy of the table in which the given buckets are replaced. `null` empties a bucket. */
export function withBuckets<Bucket>(
  buckets: Buckets<Bucket>,
  changes: Iterable<readonly [number, Bucket | null]>,
): Buckets<Bucket> {
  const rows = buckets.rows.slice()
  const fresh = new Map<number, (Bucket | null)[]>()
  for (const [number, bucket] of changes) {
    const at = number >> 6
    const row = fresh.get(at) ?? rows[at]?.slice() ?? new Array<Bucket | null>(COLUMNS).fill(null)
    fresh.set(at, row)
    row[number & 63] = bucket
  }
  // An empty row becomes `null`, so that tables with equal contents have the same structure.
  for (const [at, row] of fresh) rows[at] = row.every((bucket) => bucket === null) ? null : row
  return { rows }
}

/** Yields each bucket that is not empty, with its number, in ascending order. */
export function* occupied<Bucket>(buckets: Buckets<Bucket>): Generator<readonly [number, Bucket], void, void> {
  for (const [at, row] of buckets.rows.entries()) {
    if (row === null) continue
    for (const [column, bucket] of row.entries()) if (bucket !== null) yield [at * COLUMNS + column, bucket]
  }
}
