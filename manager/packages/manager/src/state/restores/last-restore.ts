import type { EvictionBook } from '@leastwise/membership/eviction/eviction-book.ts'
import { inspectSecret, secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { MAX_VERSIONS } from '@leastwise/secrets/limits.ts'
import { activeNodeReadersOf, type GrantsState } from '../parts/secrets/grant-book.ts'

// A restore sets every counter of the state back, but nodes and partners remember the lost numbers. The state cannot
// say how far a counter had come, and the same backup may be restored twice. So counters continue from the clock.
//
// The sequence number of the eviction list records the time of the last restore.

/** A clock that shows an earlier time must be wrong, because no release of this program is that old. */
export const EARLIEST_PLAUSIBLE_TIME: number = Date.UTC(2025, 0, 1)
/** Up to this time, the sequence numbers fit into the 48 bits of an eviction list. */
const LATEST_PLAUSIBLE_TIME = Date.UTC(2400, 0, 1)

/** More evictions than a cluster makes in a millisecond. */
const EVICTION_NUMBERS_PER_MS = 16

const toPlausibleTime = (now: number): number =>
  Math.min(Math.max(Math.floor(now), EARLIEST_PLAUSIBLE_TIME), LATEST_PLAUSIBLE_TIME)

/** The sequence number with which the eviction list continues after a restore. */
export const evictionSequenceAfterRestore = (now: number): number => toPlausibleTime(now) * EVICTION_NUMBERS_PER_MS

/**
 * Returns the time of the last restore in epoch milliseconds, or 0 if the cluster was never restored. Later evictions
 * move the result forward by a fraction of a millisecond each.
 */
export function lastRestoreTimeOf({ evictions }: { readonly evictions: Pick<EvictionBook, 'sequence'> }): number {
  const time = Math.floor(evictions.sequence / EVICTION_NUMBERS_PER_MS)
  return time < EARLIEST_PLAUSIBLE_TIME ? 0 : time
}

/**
 * Returns the lowest number that a new network key may have. It counts seconds, because the keys rotate at most once a
 * minute, and Docker engines use only 32 bits.
 */
export const minNetworkKeyNumberOf = (state: { readonly evictions: EvictionBook }): number =>
  Math.max(1, Math.floor((lastRestoreTimeOf(state) - EARLIEST_PLAUSIBLE_TIME) / 1000))

interface SecretsAndReaders {
  readonly evictions: EvictionBook
  readonly grants: GrantsState
  readonly secrets: SecretCatalogueState
}

/**
 * Whether a task or a node may hold a lost version of a secret with a higher number than the newest version. A secret
 * without readers keeps its small numbers, because a node wipes each value that is not assigned to the node.
 */
export function mayHaveLostVersions(state: SecretsAndReaders, secretId: string): boolean {
  const restoredAt = lastRestoreTimeOf(state)
  const secret = restoredAt === 0 ? null : inspectSecret(state.secrets, secretId)
  if (secret === null || secret.createdAt > restoredAt) return false
  if ((secretVersions(state.secrets, secretId)[0]?.valueVersion ?? 0) >= restoredAt) return false
  return secret.users.length > 0 || activeNodeReadersOf(state.grants, secretId).length > 0
}

/** Returns the lowest number that the next version of a secret may have. */
export const minNextVersionOf = (state: SecretsAndReaders, secretId: string, now: number): number =>
  mayHaveLostVersions(state, secretId) ? Math.max(toPlausibleTime(now), lastRestoreTimeOf(state)) : 1

/**
 * Returns the version that a caller means by a number that it has counted back from a version with a number from the
 * clock. One below that version is the version before it, and so on. Any other number is returned unchanged, so the
 * number of a lost version names no stored version.
 */
export function resolveSkippedVersion(secrets: SecretCatalogueState, secretId: string, asked: number): number {
  const versions = asked < EARLIEST_PLAUSIBLE_TIME - MAX_VERSIONS ? [] : secretVersions(secrets, secretId)
  const at = versions.findLastIndex(({ valueVersion }) => valueVersion >= asked)
  const [above, below] = [versions[at], versions[at + 1]]
  if (above === undefined || below === undefined) return asked
  const steps = above.valueVersion - asked
  // A full list also has gaps where erased versions were dropped. A number from the clock is not older than its version.
  const isFromClock = versions.length < MAX_VERSIONS || above.valueVersion >= Math.floor(above.createdAt)
  if (steps === 0 || steps > MAX_VERSIONS || !isFromClock) return asked
  return resolveSkippedVersion(secrets, secretId, below.valueVersion - (steps - 1))
}
