export const HELP_LINE_WIDTH = 100

export const wrapText = (text: string, width: number): readonly string[] =>
  (text.match(new RegExp(`.{1,${width}}(?= |$)`, 'g')) ?? []).map((line) => line.trim())

/** Formats two columns. Long text in the second column is wrapped. */
export function formatTwoColumns(rows: readonly (readonly [string, string])[]): string {
  const first = Math.max(...rows.map(([name]) => name.length)) + 4
  return rows
    .map(([name, text]) => {
      const lines = wrapText(text, Math.max(HELP_LINE_WIDTH - first, 40))
      return `  ${name}`.padEnd(first) + lines.join(`\n${' '.repeat(first)}`)
    })
    .join('\n')
}
