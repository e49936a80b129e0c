// What both sides of `serveHttps` share. `docs/contributing/formats/block-protocol.md` specifies the protocol.

import { IdentityError } from '@leastwise/identity/errors.ts'

/** No listener of the application sees a path with this start. */
export const RESERVED_PATH = '/.leastwise/'
export const ROUTES_PATH = '/.leastwise/v1/'

export type RouteName = 'evictions' | 'health' | 'host' | 'join' | 'renew' | 'secrets' | 'service' | 'trust'

/** Each request and each response is a JSON object. Both sides ignore unknown fields. */
export type Message = Readonly<Record<string, unknown>>

/** Returns null for a text that is no JSON object. */
export function parseMessage(text: string): Message | null {
  try {
    const value: unknown = JSON.parse(text)
    if (typeof value !== 'object' || Array.isArray(value)) return null
    return value as Message | null
  } catch {
    return null
  }
}

export const malformedRequest = (): IdentityError =>
  new IdentityError('REQUEST_MALFORMED', 'the request is not a POST of a JSON object with the fields of its route')

export const unknownRoute = (): IdentityError => new IdentityError('ROUTE_UNKNOWN', 'the server has no such route')

/** An application's own `redeem` may refuse with further codes that begin with `TOKEN_`. */
const REFUSAL =
  /^(?:(?:CSR|NODE|PEER|RECOVERY|TOKEN)_[A-Z_]{1,48}|CA_DIGEST_MISMATCH|IDENTITY_EXPIRED|RENEWALS_TOO_MANY|REQUEST_MALFORMED|ROUTE_UNKNOWN)$/

/** Whether a code names a fault of the client. Any other error is an outage, which a machine waits out with its id. */
export const isRefusalCode = (code: unknown): code is string => typeof code === 'string' && REFUSAL.test(code)
