/** Formats rows under headings. Each column is as wide as its widest cell. */
export function formatTable(headings: readonly string[], rows: readonly (readonly string[])[]): string {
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

const ELLIPSIS = '...'

/** Cuts the end of a string that is longer than `width`. */
export const truncateEnd = (text: string, width: number): string =>
  text.length <= width ? text : text.slice(0, width - ELLIPSIS.length).replace(/[\uD800-\uDBFF]$/, '') + ELLIPSIS

/** Cuts the middle of a name that is longer than `width`. Names often differ only at their start or at their end. */
export function truncateMiddle(name: string, width: number): string {
  if (name.length <= width) return name
  const end = Math.floor((width - ELLIPSIS.length) / 2)
  return name.slice(0, width - ELLIPSIS.length - end) + ELLIPSIS + name.slice(name.length - end)
}

/**
 * Formats a host name as one word. A node chooses its own name. A name with spaces could imitate other columns, and a
 * name with wide or invisible characters could shift the columns.
 */
export const formatHostName = (host: string | null | undefined, width = 24): string =>
  truncateMiddle(host?.replaceAll(/[^!-~]/gu, '?') ?? '', width) || '-'

/** Formats one item, with one line for each field. */
export const formatFieldList = (rows: readonly (readonly [name: string, value: string])[]): string =>
  rows.map(([name, value]) => `${name.padEnd(9)}${value}`).join('\n')
