/** How many letters have to be put in, left out or replaced to make one word of another. */
function distance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, at) => at)
  for (let line = 0; line < from.length; line += 1) {
    const next = [line + 1]
    for (let at = 0; at < to.length; at += 1)
      next.push(Math.min((next[at] ?? 0) + 1, (row[at + 1] ?? 0) + 1, (row[at] ?? 0) + (from[line] === to[at] ? 0 : 1)))
    row = next
  }
  return row.at(-1) ?? 0
}

/** More wrong letters than that make another word. */
const MAX_WRONG = 2

/**
 * The name that was meant by a mistyped one.
 *
 * @param given - What was typed where this name could stand.
 */
export function nearest(names: readonly string[], given: (name: string) => string): string | null {
  const near = names
    .map((name) => ({ name, wrong: distance(given(name).toLowerCase(), name) }))
    .filter(({ name, wrong }) => wrong <= MAX_WRONG && wrong < name.length / 2)
    .sort((a, b) => a.wrong - b.wrong)[0]
  return near?.name ?? null
}
