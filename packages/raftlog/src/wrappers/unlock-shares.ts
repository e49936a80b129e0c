import { concatBytes, equalBytes, type Rules, readOptions } from '@leastwise/base'
import { RaftLogError, type RaftLogErrorCode } from '../errors.ts'
import { checkUnlockKey, UNLOCK_KEY_BYTES } from '../keys/key-wrapper.ts'
import { ANY_NUMBER, RANDOM } from '../port-rules.ts'
import type { RandomSource } from '../ports.ts'
import { labelledHash } from './labelled-hash.ts'
import { polynomialThrough, splitBytes } from './shamir.ts'
import {
  formatSetId,
  formatShare,
  MAX_SHARES,
  parseShare,
  SET_ID_BYTES,
  type Share,
  type ShareLabel,
} from './share-text.ts'

/** Options of {@link splitUnlockKey}. */
export interface SplitOptions {
  /** How many shares are needed to recover the key: 2 to `n`. */
  readonly k: number
  /** How many shares to make: at most 255. */
  readonly n: number
  /** The source of the random polynomial coefficients. It is asked for `32 * (k - 1)` bytes. */
  readonly random: RandomSource
}

const SPLIT_OPTIONS: Rules<SplitOptions> = { k: ANY_NUMBER, n: ANY_NUMBER, random: RANDOM }

/**
 * Splits an unlock key into `n` shares, of which any `k` recover it (Shamir's secret sharing over GF(2^8)).
 *
 * The values of fewer than `k` shares reveal nothing about the key. But every share also contains a set id, which is a
 * hash of the key and the random coefficients. An attacker could use it to test guesses of the key. So split only keys
 * of 32 random bytes, which cannot be guessed.
 *
 * @param key - 32 random bytes. The caller may wipe them afterwards.
 * @returns The shares, in the form `LWSHARE-1-3of5-2-…`. Keep each one secret. Shares from different calls cannot be
 *   combined.
 * @throws TypeError or RangeError if the key is not 32 bytes, or if `k` or `n` is out of range.
 *
 * @example
 * ```ts
 * import { combineShares, splitUnlockKey } from 'leastwise/raftlog'
 * import { systemRandom } from 'leastwise/raftlog/node'
 *
 * const unlockKey = systemRandom.bytes(32)
 * const shares = splitUnlockKey(unlockKey, { k: 2, n: 3, random: systemRandom }) // one for each of three people
 * assert.deepEqual(combineShares(shares.slice(1)), unlockKey) // any two of them recover the key
 * ```
 */
export function splitUnlockKey(key: Uint8Array, options: SplitOptions): readonly string[] {
  const { k, n, random } = readOptions('splitUnlockKey', options, SPLIT_OPTIONS)
  checkUnlockKey(key)
  if (!Number.isInteger(n) || n < 2 || n > MAX_SHARES) throw new RangeError(`n must be 2 to ${MAX_SHARES}`)
  if (!Number.isInteger(k) || k < 2 || k > n) throw new RangeError(`k must be 2 to ${n}`)
  const points = splitBytes(key, { k, n, random })
  const firstValues = points.slice(0, k).map(({ y }) => y)
  const setId = setIdOf(firstValues, { k, n })
  return points.map((point) => {
    const text = formatShare({ label: { setId, k, n, index: point.x }, point })
    point.y.fill(0)
    return text
  })
}

/**
 * Recovers an unlock key from the shares that {@link splitUnlockKey} has made.
 *
 * All given shares are verified, including those beyond the required number. A forged share is always refused. The
 * error can identify it only if there are enough valid shares to recover the key without it.
 *
 * @param texts - Shares from one split, each once, in any order.
 * @returns The 32 bytes of the key, verified against the set id in the shares.
 * @throws {@link RaftLogError} `SHARE_MALFORMED`, `SHARE_UNSUPPORTED_VERSION` or `SHARE_DAMAGED` if a text is not a
 *   valid share; `SHARES_MIXED`, `SHARES_REPEATED` or `SHARES_TOO_FEW` if the shares cannot be combined; `SHARES_WRONG`
 *   if a share is forged. The error's field `shares` lists the faulty shares.
 *
 * @example
 * ```ts
 * import { combineShares, splitUnlockKey, unlockKeyWrapper } from 'leastwise/raftlog'
 * import { systemRandom } from 'leastwise/raftlog/node'
 *
 * const [first, , third] = splitUnlockKey(systemRandom.bytes(32), { k: 2, n: 3, random: systemRandom })
 *
 * const wrapper = unlockKeyWrapper(combineShares([third!, first!]), systemRandom) // for `openLog`
 * assert.throws(() => combineShares([first!]), { code: 'SHARES_TOO_FEW' })
 * ```
 */
export function combineShares(texts: readonly string[]): Uint8Array<ArrayBuffer> {
  if (texts.length > MAX_SHARES) throw new RangeError(`at most ${MAX_SHARES} shares can be combined`)
  const shares = texts.map((text, at) => parseShare(text, at + 1))
  try {
    return combine(shares)
  } finally {
    for (const { point } of shares) point.y.fill(0)
  }
}

// With more than `k` shares, `combine` searches for the forged ones. That is only a convenience, so these limits on its
// combinations and its multiplications keep it under about a second.
const MAX_TRIES = 256
const MAX_PRODUCTS = 2 ** 24

function combine(shares: readonly Share[]): Uint8Array<ArrayBuffer> {
  const label = oneSet(shares)
  const points = shares.map(({ point }) => point)
  const tries = Math.min(MAX_TRIES, Math.ceil(MAX_PRODUCTS / (label.k * label.k * UNLOCK_KEY_BYTES)))
  for (const chosen of subsets(points, label.k, tries)) {
    const valueAt = polynomialThrough(chosen)
    if (!leadsTo(label, valueAt)) continue
    const wrong = points.flatMap(({ x, y }, at) => {
      const wanted = valueAt(x)
      const fits = equalBytes(wanted, y)
      wanted.fill(0)
      return fits ? [] : [at + 1]
    })
    if (wrong.length === 0) return valueAt(0)
    throw faultyShares('SHARES_WRONG', 'forged or damaged', wrong, 'leave it out')
  }
  throw new RaftLogError('SHARES_WRONG', 'at least one share is forged or damaged; add a good share to find out which')
}

/** Checks that the shares belong to one set, are not repeated, and are enough. Returns the label of one share. */
function oneSet(shares: readonly Share[]): ShareLabel {
  const sets = new Map<string, number[]>()
  shares.forEach(({ label: { setId, k, n } }, at) => {
    const set = `${k}of${n}-${setId}`
    sets.set(set, [...(sets.get(set) ?? []), at + 1])
  })
  const smallerSets = [...sets.values()].sort((a, b) => b.length - a.length).slice(1)
  const foreign = smallerSets.flat().sort((a, b) => a - b)
  if (foreign.length > 0) throw faultyShares('SHARES_MIXED', 'of another set', foreign, 'give shares of one set only')
  const indices = shares.map(({ label }) => label.index)
  const repeated = indices.flatMap((index, at) => (indices.indexOf(index) < at ? [at + 1] : []))
  if (repeated.length > 0) throw faultyShares('SHARES_REPEATED', 'duplicate', repeated, 'give each share once')
  const label = shares[0]?.label
  if (label === undefined || shares.length < label.k) {
    const needed = label === undefined ? 'two or more are' : `${label.k} are`
    const given = shares.length === 1 ? '1 share' : `${shares.length} shares`
    throw new RaftLogError('SHARES_TOO_FEW', `got ${given}, but ${needed} needed; ask for more`)
  }
  return label
}

const faultyShares = (code: RaftLogErrorCode, fault: string, shares: number[], remedy: string): RaftLogError =>
  new RaftLogError(code, `${fault}: share ${shares.join(', ')}; ${remedy}`, { shares })

/** Whether `valueAt` evaluates the original polynomials of the split. It compares their hash with the set id. */
function leadsTo(label: ShareLabel, valueAt: (x: number) => Uint8Array<ArrayBuffer>): boolean {
  const values = Array.from({ length: label.k }, (_, at) => valueAt(at + 1))
  const found = setIdOf(values, label) === label.setId
  for (const value of values) value.fill(0)
  return found
}

const SET_LABEL = 'leastwise unlock share set v1'

/**
 * Returns the id of a set of shares: a hash of the shares 1 to `k`, which determine the polynomials completely.
 *
 * A hash of only the key would not be enough. Two holders could change their shares so that the changes cancel out in
 * the key. The valid shares of other holders would then be reported as forged.
 */
function setIdOf(values: readonly Uint8Array[], { k, n }: { readonly k: number; readonly n: number }): string {
  const bytes = concatBytes(values)
  const id = labelledHash(SET_LABEL, [Uint8Array.of(k, n), bytes], SET_ID_BYTES)
  bytes.fill(0)
  return formatSetId(id)
}

/**
 * Yields up to `limit` combinations of `size` items, in lexicographic order of their positions. So the first
 * combination is the first `size` items.
 */
export function* subsets<T>(items: readonly T[], size: number, limit: number): Generator<readonly T[], void, void> {
  const places = Array.from({ length: size }, (_, at) => at)
  for (let made = 0; made < limit; made += 1) {
    yield places.flatMap((place) => items.slice(place, place + 1))
    // Find the last position that can still increase. Increase it, and put the later positions directly after it.
    const moving = places.findLastIndex((place, at) => place < items.length - size + at)
    if (moving < 0) return
    const from = (places[moving] ?? 0) + 1
    for (let at = moving; at < size; at += 1) places[at] = from + at - moving
  }
}
