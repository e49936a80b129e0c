/** The edit distance: how many letters must be inserted, deleted or replaced to turn one word into another. */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, at) => at)
  for (let line = 0; line < from.length; line += 1) {
    const next = [line + 1]
    for (let at = 0; at < to.length; at += 1)
      next.push(Math.min((next[at] ?? 0) + 1, (row[at + 1] ?? 0) + 1, (row[at] ?? 0) + (from[line] === to[at] ? 0 : 1)))
    row = next
  }
  return row.at(-1) ?? 0
}

/** A name is suggested only if it differs from the typed word by at most this many letters. */
const MAX_EDIT_DISTANCE = 2

/**
 * Returns the name that is closest to a mistyped name, or null if no name is close.
 *
 * @param given - Takes a candidate from `names`, and returns the user's input to compare with that candidate.
 */
export function findMostSimilarName(names: readonly string[], given: (name: string) => string): string | null {
  const near = names
    .map((name) => ({ name, wrong: editDistance(given(name).toLowerCase(), name) }))
    .filter(({ name, wrong }) => wrong <= MAX_EDIT_DISTANCE && wrong < name.length / 2)
    .sort((a, b) => a.wrong - b.wrong)[0]
  return near?.name ?? null
}
