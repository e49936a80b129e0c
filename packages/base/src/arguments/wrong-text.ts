/**
 * Says what is wrong with a string that `isValid` refuses, without quoting it, because it may be a secret. It finds the
 * cause by trying corrected strings. Returns null if `isValid` refuses a plain name as well.
 *
 * @param plainLength - A length that `isValid` accepts.
 */
export function describeWrongText(text: string, isValid: (text: string) => boolean, plainLength = 1): string | null {
  if (text === '') return 'an empty string'
  if (isValid(text.trim())) return 'a string with white space at its start or end'
  if (!isValid('a'.repeat(plainLength))) return null
  if (isValid(text.trim().toLowerCase())) return 'a string with upper-case letters'
  const isValidUpTo = (end: number): boolean => isValid(text.slice(0, end).padEnd(text.length, 'a'))
  if (!isValidUpTo(0)) return `a string of ${text.length} ${text.length === 1 ? 'character' : 'characters'}`
  let good = 0
  let bad = text.length
  while (bad - good > 1) {
    const middle = Math.floor((good + bad) / 2)
    if (isValidUpTo(middle)) good = middle
    else bad = middle
  }
  return `a string with a wrong character at position ${bad}`
}
