import { MAX_TASK_MESSAGE_CHARS, truncateTaskMessage } from '@leastwise/contract'
import type { Secret } from '@leastwise/secrets/secret.ts'
import { type HeldValues, NO_HELD_VALUES } from './held-values.ts'
import { listUnescapedViews } from './unescaped-views.ts'

/** Masks secrets in a stream, even when a secret is split across chunks. */
export interface SecretMask {
  /**
   * Returns the bytes that are safe to show. Trailing bytes that may be the start of a secret are buffered until the
   * next chunk.
   */
  readonly next: (printed: Uint8Array) => Uint8Array
  /** Ends the stream, and returns the buffered bytes. Bytes that match only the start of a secret are not masked. */
  readonly end: () => Uint8Array
}

/** The bytes that replace a secret in the output. */
const MASK_REPLACEMENT = Buffer.from('***')
const EMPTY_BUFFER = Buffer.alloc(0)
/**
 * The maximum length of the prefix of a secret that is searched for in the output. After the prefix of a longer secret
 * is found, the following bytes are masked for as long as they match the secret. So at most this many bytes of output
 * are buffered.
 */
const MAX_SEARCHED_PREFIX_BYTES = 4096
/** Whitespace around a secret is ignored, because programs often drop or change its line ending. */
const WHITESPACE_BYTE_VALUES: ReadonlySet<number | undefined> = new Set([9, 10, 11, 12, 13, 32])

/** Returns where the secret begins and ends without the whitespace around it. */
const findTrimmedRange = (secret: Secret): readonly [from: number, to: number] =>
  secret.expose((bytes) => [
    bytes.findIndex((byte) => !WHITESPACE_BYTE_VALUES.has(byte)),
    bytes.findLastIndex((byte) => !WHITESPACE_BYTE_VALUES.has(byte)) + 1,
  ])

/** Programs parse a returned message, and a shorter value, such as a user name or a number, occurs there by chance. */
const MIN_MASKED_BYTES_IN_RESULTS = 8

/** Whether the secret is masked in a message that a task's function returns with the exit code 0. */
export function isMaskedInResults(secret: Secret): boolean {
  const [from, to] = findTrimmedRange(secret)
  return to - from >= MIN_MASKED_BYTES_IN_RESULTS
}

type OnSecretFound = (from: number, to: number) => void

/**
 * Builds the Knuth-Morris-Pratt table: for each prefix, the length of the longest shorter prefix that is also its
 * suffix.
 */
function buildKmpFailureTable(word: Uint8Array): Uint16Array {
  const fallbacks = new Uint16Array(word.length)
  for (let at = 1, length = 0; at < word.length; at += 1) {
    while (length > 0 && word[at] !== word[length]) length = fallbacks[length - 1] ?? 0
    if (word[at] === word[length]) length += 1
    fallbacks[at] = length
  }
  return fallbacks
}

/** All tasks with the same secret share one table. A table takes two bytes for each byte of the prefix. */
const kmpFailureTableCache = new WeakMap<Secret, Uint16Array>()

/**
 * Returns a function that searches a stream of chunks for one secret. That function returns the number of trailing
 * bytes that may be the start of the secret.
 */
function createSecretFinder(secret: Secret): (bytes: Buffer, found: OnSecretFound) => number {
  const [from, to] = findTrimmedRange(secret)
  if (from < 0) return () => 0
  const length = to - from
  const beginning = Math.min(length, MAX_SEARCHED_PREFIX_BYTES)
  const fallbacks =
    kmpFailureTableCache.get(secret) ??
    secret.expose((bytes) => buildKmpFailureTable(bytes.subarray(from, from + beginning)))
  kmpFailureTableCache.set(secret, fallbacks)
  let matched = 0
  const look = (word: Uint8Array, bytes: Buffer, found: OnSecretFound): number => {
    for (let at = 0; at < bytes.length; at += 1) {
      if (matched === 0) {
        at = bytes.indexOf(word[0] ?? 0, at)
        if (at < 0) return 0
      }
      while (matched > 0 && word[matched] !== bytes[at])
        matched = matched < beginning ? (fallbacks[matched - 1] ?? 0) : 0
      if (word[matched] === bytes[at]) matched += 1
      if (matched < beginning) continue
      found(matched === beginning ? at + 1 - beginning : at, at + 1)
      if (matched === length) matched = length === beginning ? (fallbacks[beginning - 1] ?? 0) : 0
    }
    return matched < beginning ? matched : 0
  }
  return (bytes, found) => secret.expose((value) => look(value.subarray(from, to), bytes, found))
}

/**
 * Returns a function that searches a stream of chunks for whole values. Nothing depends on a partial match, because a
 * task could then guess the value of another task byte by byte. So the part of a value in an earlier chunk is shown.
 */
function createWholeValueFinder({ list, minBytes }: HeldValues): (fresh: Buffer, found: OnSecretFound) => void {
  let earlier: Uint8Array = EMPTY_BUFFER
  return (fresh, found) => {
    const bytes = Buffer.concat([earlier, fresh])
    const views = listUnescapedViews(bytes)
    for (const value of list()) {
      const [from, to] = findTrimmedRange(value)
      const length = to - from
      if (from < 0 || length < minBytes || length > bytes.length) continue
      value.expose((whole) => {
        const word = whole.subarray(from, to)
        for (const { bytes: text, positionOf } of views) {
          // Decoding has moved the start of the fresh bytes back by at most the difference of the lengths.
          const first = Math.max(0, earlier.length - (bytes.length - text.length) - length + 1)
          for (let at = text.indexOf(word, first); at >= 0; at = text.indexOf(word, at + length)) {
            const end = positionOf(at + length) - earlier.length
            if (end > 0) found(positionOf(at) - earlier.length, end)
          }
        }
      })
    }
    earlier = new Uint8Array(bytes.subarray(-MAX_SEARCHED_PREFIX_BYTES))
  }
}

/**
 * Creates a mask for one output stream. The array `secrets` may change later. A secret must not be wiped while it is in
 * that array.
 */
export function createSecretMask(secrets: readonly Secret[], ofNode: HeldValues = NO_HELD_VALUES): SecretMask {
  const findValuesOfNode = ofNode === NO_HELD_VALUES ? null : createWholeValueFinder(ofNode)
  const finders = new WeakMap<Secret, ReturnType<typeof createSecretFinder>>()
  const finderFor = (secret: Secret): ReturnType<typeof createSecretFinder> => {
    const finder = finders.get(secret) ?? createSecretFinder(secret)
    finders.set(secret, finder)
    return finder
  }
  let held: Uint8Array = EMPTY_BUFFER
  /** The ranges of the buffered bytes that are known to be secret. */
  let hidden: readonly (readonly [from: number, to: number])[] = []
  /** Whether the output so far ends with a mask. An adjacent match then needs no second mask. */
  let isMasked = false

  const next = (printed: Uint8Array, isLast = false): Uint8Array => {
    const before = held.length
    const bytes = Buffer.concat([held, printed])
    const ranges = hidden.map(([from, to]): [number, number] => [from, to])
    const found: OnSecretFound = (from, to) => {
      const last = ranges.at(-1)
      if (last !== undefined && before + from <= last[1] && before + from >= last[0])
        last[1] = Math.max(last[1], before + to)
      else ranges.push([before + from, before + to])
    }
    const fresh = bytes.subarray(before)
    findValuesOfNode?.(fresh, (from, to) => {
      found(Math.max(from, -before), to)
    })
    const waiting = secrets.reduce((most, secret) => Math.max(most, finderFor(secret)(fresh, found)), 0)
    const end = bytes.length - (isLast ? 0 : waiting)
    const shown: Uint8Array[] = []
    let at = 0
    for (const [from, to] of ranges.sort((a, b) => a[0] - b[0])) {
      if (from >= end) break
      if (to <= at) continue
      if (from > at) shown.push(bytes.subarray(at, from))
      if (from > at || (at === 0 && !isMasked)) shown.push(MASK_REPLACEMENT)
      isMasked = true
      at = Math.min(to, end)
    }
    if (at < end) {
      shown.push(bytes.subarray(at, end))
      isMasked = false
    }
    held = Uint8Array.from(bytes.subarray(end))
    hidden = ranges.flatMap(([from, to]) => (to > end ? [[Math.max(from - end, 0), to - end] as const] : []))
    return shown.length === 1 ? (shown[0] ?? EMPTY_BUFFER) : Buffer.concat(shown)
  }

  return {
    next: (printed) => {
      const [anyOfNode] = ofNode.list()
      return secrets.length === 0 && held.length === 0 && anyOfNode === undefined ? printed : next(printed)
    },
    end: () => next(EMPTY_BUFFER, true),
  }
}

/**
 * The maximum number of characters of a message that are scanned for secrets. The limit is large enough for a secret of
 * the maximum size and the text that follows the secret.
 */
const MAX_SCANNED_MESSAGE_CHARS = 1024 * 1024

/** Masks a result or an error, and then cuts it to the length that the manager keeps. */
export function maskMessage(secrets: readonly Secret[], message: string, ofNode?: HeldValues): string {
  if (message === '') return message
  const mask = createSecretMask(secrets, ofNode)
  const shown = mask.next(Buffer.from(message.slice(0, MAX_SCANNED_MESSAGE_CHARS)))
  // If the message was truncated, the bytes that the mask still buffers are dropped. Those bytes may be the start of a
  // secret.
  const bytes = Buffer.concat([shown, message.length > MAX_SCANNED_MESSAGE_CHARS ? EMPTY_BUFFER : mask.end()])
  return truncateTaskMessage(bytes.toString('utf8', 0, 4 * MAX_TASK_MESSAGE_CHARS))
}
