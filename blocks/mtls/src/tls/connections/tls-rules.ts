// The rules of `readOptions` for the values that several TLS calls take.

import { listOf, numberRule, optional, type Rule, STRING } from '@leastwise/base'

export const SERVER_NAME: Rule = optional(STRING)
export const ALPN_PROTOCOLS: Rule = listOf("a list of protocols, such as ['http/1.1']", STRING)

/** `Infinity` is no limit. */
export const TIME_LIMIT: Rule = numberRule('a number of milliseconds', (ms) => ms >= 0)

function hasView(evictions: unknown): boolean {
  try {
    const { view } = Object(evictions) as { readonly view?: unknown }
    return typeof view === 'object' && view !== null
  } catch {
    // The application's getter may throw until it has a list. That must fail only the handshakes.
    return true
  }
}

/** A promise, a view or a list in this place would evict nobody. */
export const EVICTIONS: Rule = { expected: 'a result of holdEvictions, or { view } with a view', test: hasView }
