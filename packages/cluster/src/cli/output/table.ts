/** Rows under headings, columns padded to the widest cell. */
export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = headings.map((heading, column) =>
    Math.max(heading.length, ...rows.map((row) => (row[column] ?? '').length)),
  )
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd()
  return [line(headings), ...rows.map(line)].join('\n')
}

/** Formats one item, with one line for each field. */
export const facts = (rows: readonly (readonly [name: string, value: string])[]): string =>
  rows.map(([name, value]) => `${name.padEnd(9)}${value}`).join('\n')

export const instant = (at: number | null): string =>
  at === null ? '-' : new Date(at).toISOString().replace('.000Z', 'Z')
