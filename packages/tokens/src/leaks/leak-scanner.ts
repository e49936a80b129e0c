import { checkString, isBytes } from '@leastwise/base'
import { type LeakKind, MAX_LEAK_CHARS, secretParts } from './leak-shape.ts'

/**
 * The position and kind of a secret that was found in a text. It does not contain the secret, so it is safe to print.
 *
 * The role of a join token is not reported, because only the cluster's token registry knows it.
 */
export interface Leak {
  readonly kind: LeakKind
  /** The line number, starting at 1. Lines end with a line feed. */
  readonly line: number
  /**
   * The column, starting at 1. In a string it counts UTF-16 code units. In a file it counts bytes, or code units if the
   * text is UTF-16 or UTF-32. In these two encodings, line and column are approximate. A byte order mark counts too.
   */
  readonly column: number
  /** The position from the start of the whole text, starting at 0. It has the same unit as `column`. */
  readonly offset: number
  /** The length of the whole token or key, in the same unit as `column`. */
  readonly length: number
  /**
   * The first 8 hex digits of a join token's trust digest. They identify the cluster, and are not secret. `null` for an
   * unlock key and for a share of an unlock key.
   */
  readonly digestPrefix: string | null
}

/** Finds join tokens, unlock keys and key shares in a text that arrives in chunks. */
export interface LeakScanner {
  /**
   * Scans the next chunk, and returns the leaks that end in it. Positions refer to the whole text. A leak is reported
   * as soon as its last character arrives, so no final call is needed.
   */
  readonly push: (chunk: string) => readonly Leak[]
}

/**
 * Creates a scanner that finds leaked tokens and keys in one text of any size. The result does not depend on how the
 * text is split into chunks.
 *
 * The scanner takes linear time. Between calls it buffers fewer than 108 characters, the length of the longest leak,
 * however long a line is.
 */
export function createLeakScanner(): LeakScanner {
  let carry = ''
  let carryOffset = 0
  let line = 1
  let lineOffset = 0

  const push = (chunk: string): readonly Leak[] => {
    const text = carry + textOf(chunk)
    // The search for line ends continues from the last one. A new search for each leak would take quadratic time on a
    // long line full of leaks. Line ends in `carry` are skipped if they were already counted for an earlier leak.
    let lineEnd = text.indexOf('\n', Math.max(0, lineOffset - carryOffset))
    const countLines = (until: number): void => {
      while (lineEnd >= 0 && lineEnd < until) {
        line += 1
        lineOffset = carryOffset + lineEnd + 1
        lineEnd = text.indexOf('\n', lineEnd + 1)
      }
    }
    const leaks: Leak[] = []
    for (const { kind, start, length, digestPrefix } of secretParts(text)) {
      if (start + length <= carry.length) continue // This leak was reported with an earlier chunk.
      countLines(start)
      const offset = carryOffset + start
      leaks.push({ kind, line, column: offset - lineOffset + 1, offset, length, digestPrefix })
    }
    const rest = Math.max(0, text.length - (MAX_LEAK_CHARS - 1))
    countLines(rest)
    carryOffset += rest
    carry = text.slice(rest)
    return leaks
  }
  return { push }
}

/**
 * Finds every join token, unlock key and share of an unlock key anywhere in a text: in quotes, in a URL, in JSON, or in
 * binary data.
 *
 * A leak is any substring that `parseJoinToken` or `parseUnlockKey` accepts. So a placeholder, a wrong length or a
 * number that is too large is not reported. A share (`LWSHARE-1-…`) is reported if it has the right form, even with a
 * wrong checksum. The surrounding characters do not matter, because a token that is followed by another letter is still
 * usable. A secret that was wrapped over lines, escaped, encoded or compressed is not found.
 *
 * @param text - A text of any size. The search takes linear time for any content.
 * @returns The leaks in the order of their positions. They do not contain the secrets.
 *
 * @example
 * ```ts
 * import { findLeaks } from 'leastwise/tokens'
 * import { generateUnlockKey } from 'leastwise/tokens/node'
 *
 * const file = `PORT=8080\nUNLOCK_KEY=${generateUnlockKey()}\n`
 * const places = findLeaks(file).map(({ line, column }) => `${line}:${column}`)
 * assert.deepEqual(places, ['2:12'])
 * ```
 */
export function findLeaks(text: string): readonly Leak[] {
  return createLeakScanner().push(text)
}

/**
 * Returns the chunk as text. Bytes, which callers in plain JavaScript may pass, are read as UTF-8. Any other type is
 * refused, because it would be reported as free of leaks.
 */
function textOf(chunk: unknown): string {
  if (isBytes(chunk)) return new TextDecoder('utf-8', { ignoreBOM: true }).decode(chunk)
  checkString('text', chunk)
  return chunk
}
