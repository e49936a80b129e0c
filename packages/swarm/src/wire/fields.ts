import { SwarmError } from '../errors.ts'
import { MAX_ID_CHARS, MAX_TEXT_CHARS } from './limits.ts'

/** The sender of the message that is being read. It decides the error code. */
export type Sender = 'caller' | 'manager'

/** Creates the error for an invalid field. `what` names the field, never its content. */
export function malformed(sender: Sender, what: string): SwarmError {
  return sender === 'caller'
    ? new SwarmError('REQUEST_MALFORMED', `${what} in the request is not usable, send it as the protocol describes`)
    : new SwarmError(
        'MESSAGE_MALFORMED',
        `${what} in the manager's message is not usable, check that it is a swarm manager`,
      )
}

const ID = /^[0-9A-Za-z][0-9A-Za-z._-]*$/

/** Whether a string is a non-empty id made of letters, digits, dots, dashes and underscores. */
export const isId = (text: string): boolean => text.length <= MAX_ID_CHARS && ID.test(text)

/** Validates an id with {@link isId}. */
export function idField(text: string, sender: Sender, what: string): string {
  if (!isId(text)) throw malformed(sender, what)
  return text
}

/** Validates the length of a string. It may be empty. */
export function textField(text: string, sender: Sender, what: string): string {
  if (text.length > MAX_TEXT_CHARS) throw malformed(sender, what)
  return text
}

const utf8 = { encoder: new TextEncoder(), decoder: new TextDecoder() }

/** Truncates a string to {@link MAX_TEXT_CHARS} characters. */
export const truncateText = (text: string): string =>
  text.length > MAX_TEXT_CHARS ? `${text.slice(0, MAX_TEXT_CHARS - 1).replace(/[\uD800-\uDBFF]$/, '')}…` : text

/** Encodes any string as UTF-8. A long string is truncated, and invalid characters are replaced. */
export const writeAnyText = (text: string): Uint8Array<ArrayBuffer> => utf8.encoder.encode(truncateText(text))

/** Decodes any bytes as UTF-8, with the same truncation and replacement as {@link writeAnyText}. */
export const readAnyText = (bytes: Uint8Array): string => truncateText(utf8.decoder.decode(bytes))

/** Validates that a required message field is present. */
export function present<T>(value: T | undefined, sender: Sender, what: string): T {
  if (value === undefined) throw malformed(sender, what)
  return value
}

/** Converts a 64-bit integer, which must fit into a JavaScript number exactly. */
export function safeNumber(value: bigint, sender: Sender, what: string): number {
  if (value < BigInt(Number.MIN_SAFE_INTEGER) || value > BigInt(Number.MAX_SAFE_INTEGER)) throw malformed(sender, what)
  return Number(value)
}
