import type { Writable } from 'node:stream'
import type { WriteStream } from 'node:tty'
import { styleText } from 'node:util'
import type { OutputStyle } from '../flags/command.ts'
import { formatTable } from './table.ts'

/** Formats a timestamp in local time, to the minute. A missing timestamp is a dash. */
function formatLocalTime(at: number | null): string {
  if (at === null || at === 0) return '-'
  const offsetMs = new Date(at).getTimezoneOffset() * 60_000
  return new Date(at - offsetMs).toISOString().slice(0, 16).replace('T', ' ')
}

/**
 * Creates the output style for the stream `to`.
 *
 * @param isFiltered - Whether the user has filtered the list.
 */
export function createOutputStyle(to: Writable, isFiltered = false): OutputStyle {
  const hasColors = (to as Partial<WriteStream>).hasColors?.() === true
  return {
    instant: formatLocalTime,
    list: (headings, rows, none) => {
      if (rows.length > 0) return formatTable(headings, rows)
      return isFiltered ? 'Nothing matches the filter.' : none
    },
    emphasis: (kind, text) => (hasColors ? styleText(kind === 'heading' ? 'bold' : 'yellow', text) : text),
  }
}
