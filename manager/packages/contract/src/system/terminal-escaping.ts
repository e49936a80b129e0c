import type { Writable } from 'node:stream'
import { isError } from '@leastwise/base'
import { ClusterError, errorCodeOf } from '../errors.ts'

/**
 * Characters that a terminal or a log viewer interprets instead of showing them: control codes, line breaks, and marks
 * that change the direction of text.
 */
const CONTROL_CHARACTERS = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
const CONTROL_CHARACTERS_EXCEPT_LINE_FEED_AND_TAB = /(?![\n\t])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
/** Escapes a character as JSON does: `\n`, `\u001b`. */
function escapeCharacter(character: string): string {
  const inJson = JSON.stringify(character).slice(1, -1)
  return inJson === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : inJson
}

/** Escapes a string from nodes, users or files, so that it prints as one line and cannot control the terminal. */
export const escapeToOneLine = (text: string): string => text.replaceAll(CONTROL_CHARACTERS, escapeCharacter)

/** Like `escapeToOneLine`, but keeps line feeds and tabs: for PEM, indented JSON, and the output of tasks. */
const escapeKeepingLineBreaks = (text: string): string =>
  text.replaceAll(CONTROL_CHARACTERS_EXCEPT_LINE_FEED_AND_TAB, escapeCharacter)

/** Returns JSON that parses back to the same value and contains no terminal control characters. */
export const toTerminalSafeJson = (value: unknown, indent = 0): string =>
  escapeKeepingLineBreaks(JSON.stringify(value, null, indent))

/**
 * Returns a manager's answer with each string escaped to one line, for display to people.
 *
 * @param pem - The names of the fields that keep their line breaks, such as fields with PEM text.
 */
export function escapeAnswerStrings<T>(answer: T, pem: readonly string[] = []): T {
  const read = (value: unknown): unknown => {
    if (typeof value === 'string') return escapeToOneLine(value)
    if (Array.isArray(value)) return value.map(read)
    if (typeof value !== 'object' || value === null) return value
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, read(member)]))
  }
  const shown = read(answer) as T
  for (const name of pem) {
    const text = (answer as Readonly<Record<string, unknown>>)[name]
    if (typeof text === 'string') Object.assign(shown as object, { [name]: escapeKeepingLineBreaks(text) })
  }
  return shown
}

/** Formats a thrown value for debugging: the message on one line, and each stack frame on its own line. */
export const formatStackTrace = (thrown: unknown): string =>
  (isError(thrown) ? (thrown.stack ?? thrown.message) : 'something that is no error was thrown')
    .split(/\n(?= {4}at )/)
    .map(escapeToOneLine)
    .join('\n')

/**
 * Writes a command's output, and waits until the write has finished. Some output is shown only once, so a failed write
 * must be reported.
 *
 * @throws ClusterError `ANSWER_LOST` if the reading end of the pipe was closed, or the output file is on a full disk.
 */
export async function printAndFlush(text: string, to: Writable = process.stdout, end = '\n'): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    to.write(`${text}${end}`, (error) => {
      if (!error) resolve()
      else
        reject(
          new ClusterError(
            'ANSWER_LOST',
            `standard output cannot be written (${errorCodeOf(error) ?? 'unknown'}); the command was carried out and its answer is lost`,
            { cause: error },
          ),
        )
    })
  })
}
