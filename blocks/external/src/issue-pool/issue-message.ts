// The messages between the main thread of an issue pool and its worker threads.

import type { KeyObject } from 'node:crypto'
import { isError } from '@leastwise/base'
import type { IdentityErrorCode } from '@leastwise/identity/errors.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Grant } from '@leastwise/identity/issuing/grant.ts'

/** The CA's key and certificates in a form that can be passed to a worker thread at its start. */
export interface ThreadAuthority {
  readonly key: KeyObject
  /** The CA certificate in DER. */
  readonly certificate: Uint8Array
  readonly intermediates: readonly Uint8Array[]
}

/** A request for one certificate in a form that can be posted to a worker thread. */
export interface IssueItem {
  /** The CSR as PEM or DER. */
  readonly csr: string | Uint8Array
  readonly grant: Grant
  /** Whether the grant has `allowShortLifetime`. That key is a symbol, which cannot be posted to another thread. */
  readonly short: boolean
  readonly now: number
}

/**
 * A message with several requests for a worker thread. Requests are grouped because each message, and each buffer in
 * it, costs a large fraction of the time of issuing a certificate.
 */
export interface IssueChunk {
  readonly id: number
  readonly items: readonly IssueItem[]
  /** The serial numbers for all items, concatenated. */
  readonly serials: Uint8Array
}

/**
 * The error for one request in a form that can be posted between threads: the fields of an `IdentityError`, or any
 * other error.
 */
export type IssueRefusal =
  | { readonly code: IdentityErrorCode; readonly message: string; readonly retryable: boolean }
  | { readonly mistake: Error }

/** The result of one request in a worker thread: the length of the certificate in bytes, or the error. */
export type IssueOutcome = number | IssueRefusal

/** The results of all requests in one {@link IssueChunk}. */
export interface IssueOutcomes {
  readonly each: readonly IssueOutcome[]
  /** The issued certificates in DER, concatenated. */
  readonly certificates: Uint8Array<ArrayBuffer>
}

export interface IssueAnswer extends IssueOutcomes {
  readonly id: number
}

/** Returns the thrown value if it is an `Error`, and a `TypeError` otherwise. */
export const errorOf = (thrown: unknown): Error =>
  isError(thrown) ? thrown : new TypeError('a callback threw a value that is not an Error')

/**
 * Converts an error for posting to another thread. An `IdentityError` is split into its fields, because cloning would
 * drop its `code`.
 */
export function refusalOf(thrown: unknown): IssueRefusal {
  if (thrown instanceof IdentityError) {
    const { code, message, retryable } = thrown
    return { code, message, retryable }
  }
  return { mistake: errorOf(thrown) }
}
