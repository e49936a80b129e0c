import type { Writable } from 'node:stream'
import { isError } from '@leastwise/base'
import { ClusterError, codeOf } from '../errors.ts'

/**
 * Characters that a terminal or a log viewer interprets instead of showing them: control codes, line breaks, and marks
 * that change the direction of text.
 */
const ACTING = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
const ACTING_ON_LINES = /(?![\n\t])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
/** Escapes a character as JSON does: `\n`, `\u001b`. */
function escapeCode(character: string): string {
  const inJson = JSON.stringify(character).slice(1, -1)
  return inJson === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : inJson
}

/** Escapes a string from nodes, users or files, so that it prints as one line and cannot control the terminal. */
export const onOneLine = (text: string): string => text.replaceAll(ACTING, escapeCode)

/** Like `onOneLine`, but keeps line feeds and tabs: for PEM, indented JSON, and the output of tasks. */
const onItsLines = (text: string): string => text.replaceAll(ACTING_ON_LINES, escapeCode)

/** Returns JSON that parses back to the same value and contains no terminal control characters. */
export const json = (value: unknown, indent = 0): string => onItsLines(JSON.stringify(value, null, indent))

/**
 * Returns a manager's answer with each string escaped to one line, for display to people.
 *
 * @param pem - The fields that keep their line breaks, such as PEM.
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

/** Formats a thrown value for debugging: the message on one line, and each stack frame on its own line. */
export const traceOf = (thrown: unknown): string =>
  (isError(thrown) ? (thrown.stack ?? thrown.message) : 'something that is no error was thrown')
    .split(/\n(?= {4}at )/)
    .map(onOneLine)
    .join('\n')

/**
 * Writes a command's answer and waits until it is written. An answer that is shown only once must not get lost
 * unnoticed.
 *
 * @throws ClusterError `ANSWER_LOST` if the reader has gone, or the output file is on a full disk.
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
