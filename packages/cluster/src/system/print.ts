import type { Writable } from 'node:stream'
import { ClusterError, codeOf } from '../errors.ts'

/** What a terminal or a reader of logs acts upon instead of showing it: control codes, ends of lines, and marks that turn the direction of text. */
const ACTING = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
const ACTING_ON_LINES = /(?![\n\t])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
/** As JSON writes it: `\n`, `\u001b`. */
function escapeCode(character: string): string {
  const inJson = JSON.stringify(character).slice(1, -1)
  return inJson === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : inJson
}

/** Text that nodes, users and files have a part in, as one line that does nothing but stand there. */
export const onOneLine = (text: string): string => text.replaceAll(ACTING, escapeCode)

/** The same for what has lines of its own, such as PEM, indented JSON, and what a task prints. */
const onItsLines = (text: string): string => text.replaceAll(ACTING_ON_LINES, escapeCode)

/** JSON that reads back exactly, and does nothing to a terminal either. */
export const json = (value: unknown, indent = 0): string => onItsLines(JSON.stringify(value, null, indent))

/**
 * The answer of a manager with each text in it on one line, to be laid out for people.
 *
 * @param pem - The members that are PEM, or like it keep their lines.
 */
export function readable<T>(answer: T, pem: readonly string[] = []): T {
  const read = (value: unknown): unknown => {
    if (typeof value === 'string') return onOneLine(value)
    if (Array.isArray(value)) return value.map(read)
    if (typeof value !== 'object' || value === null) return value
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, read(member)]))
  }
  const shown = read(answer) as T
  for (const name of pem) {
    const text = (answer as Readonly<Record<string, unknown>>)[name]
    if (typeof text === 'string') Object.assign(shown as object, { [name]: onItsLines(text) })
  }
  return shown
}

/** What was thrown and where, for whoever mends it: the message on one line, and each frame on its own. */
export const traceOf = (thrown: unknown): string =>
  (thrown instanceof Error ? (thrown.stack ?? thrown.message) : 'something that is no error was thrown')
    .split(/\n(?= {4}at )/)
    .map(onOneLine)
    .join('\n')

/**
 * Writes a command's answer and waits until it is out: what is shown once only may not get lost unnoticed.
 *
 * @throws ClusterError `ANSWER_LOST` if nobody reads any more, or the file that takes it is on a full disk.
 */
export async function print(text: string, to: Writable = process.stdout, end = '\n'): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    to.write(`${text}${end}`, (error) => {
      if (!error) resolve()
      else
        reject(
          new ClusterError(
            'ANSWER_LOST',
            `standard output cannot be written (${codeOf(error) ?? 'unknown'}); the command was carried out and its answer is lost`,
            { cause: error },
          ),
        )
    })
  })
}
