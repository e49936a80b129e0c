const SHELL_SAFE_WORD_PATTERN = /^[\w%+,./:@-][\w%+,./:=@-]*$/
/** Characters that a terminal interprets or hides. */
const UNPRINTABLE_CHARACTER_PATTERN = /[\p{C}\p{Zl}\p{Zp}]/u

const toOctalEscapes = (character: string): string =>
  [...new TextEncoder().encode(character)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('')

/**
 * Quotes one word for a POSIX shell, on one line. A word with unprintable characters is quoted as `$'…'`. The text
 * inside those quotes never contains an apostrophe. So a shell that does not support `$'…'` still executes no part of
 * the word.
 */
export function quoteForShell(word: string): string {
  if (SHELL_SAFE_WORD_PATTERN.test(word)) return word
  if (!UNPRINTABLE_CHARACTER_PATTERN.test(word)) return `'${word.replaceAll("'", `'"'"'`)}'`
  const escaped = word.replace(/['\\!\p{C}\p{Zl}\p{Zp}]/gu, (one) => (one === '\n' ? '\\n' : toOctalEscapes(one)))
  return `$'${escaped}'`
}
