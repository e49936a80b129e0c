import { SwarmError } from '../errors.ts'
import { MAX_ID_CHARS, MAX_TEXT_CHARS } from './limits.ts'

/** The sender of the message that is being read. The sender determines the error code for an invalid field. */
export type MessageSender = 'caller' | 'manager'

/** Creates the error for an invalid field. `what` names the field, never its content. */
export function malformedFieldError(sender: MessageSender, what: string): SwarmError {
  return sender === 'caller'
    ? new SwarmError('REQUEST_MALFORMED', `${what} in the request is not usable, send it as the protocol describes`)
    : new SwarmError(
        'MESSAGE_MALFORMED',
        `${what} in the manager's message is not usable, check that it is a swarm manager`,
      )
}

const ID_PATTERN = /^[0-9A-Za-z][0-9A-Za-z._-]*$/

/** Whether a string is a non-empty id made of letters, digits, dots, dashes and underscores. */
export const isId = (text: string): boolean => text.length <= MAX_ID_CHARS && ID_PATTERN.test(text)

/** Validates an id with {@link isId}. */
export function validateIdField(text: string, sender: MessageSender, what: string): string {
  if (!isId(text)) throw malformedFieldError(sender, what)
  return text
}

/** Validates that a string has at most {@link MAX_TEXT_CHARS} characters. An empty string is valid. */
export function validateTextField(text: string, sender: MessageSender, what: string): string {
  if (text.length > MAX_TEXT_CHARS) throw malformedFieldError(sender, what)
  return text
}

const utf8Codec = { encoder: new TextEncoder(), decoder: new TextDecoder() }

/** Truncates a string to {@link MAX_TEXT_CHARS} characters. */
export const truncateText = (text: string): string =>
  text.length > MAX_TEXT_CHARS ? `${text.slice(0, MAX_TEXT_CHARS - 1).replace(/[\uD800-\uDBFF]$/, '')}…` : text

/** Encodes any string as UTF-8. A long string is truncated, and invalid characters are replaced. */
export const encodeTruncatedText = (text: string): Uint8Array<ArrayBuffer> =>
  utf8Codec.encoder.encode(truncateText(text))

/** Decodes any bytes as UTF-8, with the same truncation and replacement as {@link encodeTruncatedText}. */
export const decodeTruncatedText = (bytes: Uint8Array): string => truncateText(utf8Codec.decoder.decode(bytes))

/** Validates that a required message field is present. */
export function requireField<T>(value: T | undefined, sender: MessageSender, what: string): T {
  if (value === undefined) throw malformedFieldError(sender, what)
  return value
}

/** Converts a 64-bit integer, which must fit into a JavaScript number exactly. */
export function toSafeNumber(value: bigint, sender: MessageSender, what: string): number {
  if (value < BigInt(Number.MIN_SAFE_INTEGER) || value > BigInt(Number.MAX_SAFE_INTEGER))
    throw malformedFieldError(sender, what)
  return Number(value)
}
