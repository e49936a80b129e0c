/** Whether a text matches a pattern. `*` matches any characters except a slash, and `?` matches one such character. */
export function matchesGlob(pattern: string, text: string): boolean {
  const [patterns, parts] = [pattern.split('/'), text.split('/')]
  return patterns.length === parts.length && patterns.every((each, at) => matchesPart(each, parts[at] ?? ''))
}

/** Without backtracking further than to the last star, so that no pattern takes long. */
function matchesPart(pattern: string, text: string): boolean {
  let [at, star, retry] = [0, -1, 0]
  for (let read = 0; read < text.length;) {
    if (pattern[at] === '*') {
      star = at
      retry = read
      at += 1
    } else if (at < pattern.length && (pattern[at] === '?' || pattern[at] === text[read])) {
      at += 1
      read += 1
    } else if (star >= 0) {
      at = star + 1
      retry += 1
      read = retry
    } else return false
  }
  while (pattern[at] === '*') at += 1
  return at === pattern.length
}
