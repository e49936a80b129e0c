import { secretParts } from './leak-shape.ts'

// Tokens and keys contain no brackets. So the replacement cannot form a new leak with the text around it.
const REDACTED = '[redacted]'

/**
 * Replaces the secret of each join token, unlock key and key share in a text with `[redacted]`. The prefix, and the
 * digest of a join token, stay readable.
 *
 * It redacts exactly the leaks that {@link findLeaks} finds. Redacting the result again changes nothing.
 *
 * @param text - A text of any size. Do not redact a text chunk by chunk, because a secret may span two chunks.
 * @returns A text in which `findLeaks` finds nothing.
 *
 * @example
 * ```ts
 * import { redact } from 'leastwise/tokens'
 * import { generateUnlockKey } from 'leastwise/tokens/node'
 *
 * const line = `unlocking with ${generateUnlockKey()}`
 * assert.equal(redact(line), 'unlocking with SWMKEY-1-[redacted]')
 * ```
 */
export function redact(text: string): string {
  let clean = ''
  let copied = 0
  for (const { start, length, secretLength } of secretParts(text)) {
    const end = start + length
    clean += text.slice(copied, end - secretLength) + REDACTED
    copied = end
  }
  return clean + text.slice(copied)
}
