// An agent keeps each eviction until its certificates expire, which is after the soak. So these sets have their own check.
import { ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { retainedBytes } from '@leastwise/bench/process-use'
import { type Row, valueRow } from '@leastwise/bench/row'
import { emptyEvictionSet, withEvictions, withoutEnded } from '@leastwise/membership/eviction/eviction-set.ts'
import { systemDigest } from 'leastwise/identity/node'
import { decodeEvictionView, type Eviction, type EvictionSet, parseClusterId } from 'leastwise/identity/parts'

const ENTRY_BYTES = 12
/** V8 needs about 220 bytes around the entries of a bucket, and a set has at most 4,096 buckets. */
const MAX_OVERHEAD_KB = 1100
const MAX_EXPIRED_KB = 100
const COPIES = 4
const UNTIL = Date.UTC(2030, 0)

/** Returns the memory that is freed with the sets. */
function bytesOf(create: () => EvictionSet[]): number {
  const sets = create()
  const before = retainedBytes()
  ok(sets.length > 0)
  sets.length = 0
  return before - retainedBytes()
}

/** Returns the memory of the sets of all agents, measured on copies from their files. */
export const bytesOfAgentSets = (directory: string, clusterId: string): number =>
  bytesOf(() =>
    readdirSync(directory)
      .map((name) => join(directory, name, 'evictions'))
      .filter((path) => existsSync(path))
      .map((path) => decodeEvictionView(readFileSync(path), parseClusterId(clusterId), systemDigest).set),
  )

function* evictions(count: number): Generator<Eviction, void, void> {
  for (let left = count; left > 0; left -= 1) {
    const serial = `4a${randomBytes(19).toString('hex')}`
    yield { kind: 'certificate', serial, issuerKeyId: null, reason: 'superseded', at: 0, until: UNTIL }
  }
}

const filled = (count: number): EvictionSet => withEvictions(emptyEvictionSet, evictions(count))
const bytesOfOne = (create: () => EvictionSet): number => bytesOf(() => Array.from({ length: COPIES }, create)) / COPIES

/** Checks that a set's overhead has a bound, and that expired evictions leave nothing. */
export function* boundOfSets(): Generator<Row, void, void> {
  for (const count of [1000, 10_000, 100_000]) {
    const overhead = bytesOfOne(() => filled(count)) - count * ENTRY_BYTES
    yield valueRow(
      `a set of ${count} evictions`,
      `${ENTRY_BYTES} bytes each`,
      overhead / 1e3,
      'KB more',
      MAX_OVERHEAD_KB,
    )
  }
  const left = bytesOfOne(() => withoutEnded(filled(10_000), UNTIL + 1))
  yield valueRow('a set whose evictions have expired', '', left / 1e3, 'KB', MAX_EXPIRED_KB)
}
