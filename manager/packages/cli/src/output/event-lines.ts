import { type Announcement, escapeToOneLine, formatDuration, toTerminalSafeJson as inJson } from '@leastwise/contract'
import { createRepetitionCheck } from './repeated-failures.ts'

const formatEventField = (value: unknown): string => {
  if (typeof value === 'number') return String(Math.round(value * 1000) / 1000)
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** Formats a timestamp or a duration for people; the field's name tells which it is. Other fields are unchanged. */
function formatFieldIfTimeOrDuration(name: string, value: unknown): readonly [string, unknown] {
  if (typeof value !== 'number') return [name, value]
  if (/(^when|At|After|Before|Until)$/.test(name))
    return [name, new Date(Math.round(value / 1000) * 1000).toISOString().replace('.000Z', 'Z')]
  return name.endsWith('Ms') ? [name.slice(0, -2), formatDuration(value)] : [name, value]
}

/** Formats an event as one human-readable line. */
export function formatEventLine({ at, event, ...facts }: Announcement & { readonly at: number }): string {
  const rest = Object.entries(facts)
    .map(([name, value]) => formatFieldIfTimeOrDuration(name, value))
    .map(([name, value]) => `${name}=${formatEventField(value)}`)
  return escapeToOneLine(`${new Date(at).toISOString()} ${event.padEnd(20)} ${rest.join(' ')}`)
}

/**
 * Lines that are printed within this time share one write. When a thousand nodes join at once, one write per line would
 * take longer than admitting the nodes.
 */
const LINE_BATCH_WINDOW_MS = 20

/** Writes the first line at once. Lines that follow shortly afterwards are combined into one write. */
function createLineWriter(write: (text: string) => void): { add: (line: string) => void; flush: () => void } {
  let waiting: string | null = null
  const flush = (): void => {
    const text = waiting ?? ''
    waiting = null
    if (text !== '') write(text)
  }
  process.once('exit', flush)
  const add = (line: string): void => {
    if (waiting !== null) {
      waiting += line
      return
    }
    write(line)
    waiting = ''
    setTimeout(flush, LINE_BATCH_WINDOW_MS).unref()
  }
  return { add, flush }
}

/**
 * Prints the events of a process, one per line: for people, or as JSON objects. Disposal writes the waiting lines, so
 * that the error of a process is its last line.
 */
export function createEventPrinter(json: boolean): Disposable & ((announcement: Announcement) => void) {
  const { add, flush } = createLineWriter((text) => process.stdout.write(text))
  const isRepeated = json ? null : createRepetitionCheck()
  const print = (announcement: Announcement): void => {
    if (isRepeated?.(announcement) === true) return
    const event = { at: Date.now(), ...announcement }
    add(`${json ? inJson(event) : formatEventLine(event)}\n`)
  }
  return Object.assign(print, { [Symbol.dispose]: flush })
}
