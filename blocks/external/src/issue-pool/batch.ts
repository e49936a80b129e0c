// The bookkeeping for one call to an issue pool: its requests, their serial numbers, and the results so far.

import { AsyncResource } from 'node:async_hooks'
import { copyData } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Grant } from '@leastwise/identity/issuing/grant.ts'
import { drawSerial, SERIAL_BYTES } from '@leastwise/identity/issuing/new-certificate.ts'
import type { RandomSource } from '@leastwise/identity/ports.ts'

/** A request for one certificate in a batch: the CSR, and what the certificate grants. */
export interface BatchRequest {
  /** The CSR as PEM or DER, as {@link parseCsr} takes it. */
  readonly csr: string | Uint8Array
  readonly grant: Grant
}

/**
 * The result of one request in a batch: its certificate, or the error of {@link parseCsr} or {@link issueCertificate}.
 */
export type BatchResult =
  | { readonly certificate: Certificate; readonly error?: undefined }
  | { readonly error: Error; readonly certificate?: undefined }

/** The requests of one call to an issue pool, and their results so far. */
export interface Batch {
  readonly requests: readonly BatchRequest[]
  readonly now: number
  readonly signal: AbortSignal
  /** The serial numbers for all requests, concatenated. */
  readonly serials: Uint8Array<ArrayBuffer>
  /** The results so far. Each result has the same index as its request. */
  readonly results: BatchResult[]
  /** The number of requests that are not settled yet. */
  open: number
  /** Called when all requests are settled. */
  readonly done: () => void
  /** The async context of the caller, in which a signer of the application runs. */
  readonly caller: AsyncResource
}

/** Consecutive requests of a {@link Batch} that are issued together. The index `from` is included, and `to` is not. */
export interface Share {
  readonly batch: Batch
  readonly from: number
  readonly to: number
}

/**
 * Generates `count` serial numbers, and returns them concatenated. It calls the random source once for each, as issuing
 * one at a time does.
 */
function drawSerials(count: number, random: RandomSource): Uint8Array<ArrayBuffer> {
  const serials = new Uint8Array(count * SERIAL_BYTES)
  for (let index = 0; index < count; index += 1) serials.set(drawSerial(random), index * SERIAL_BYTES)
  return serials
}

/** Returns the serial numbers for a range of requests, without copying them. */
export const serialsOf = ({ batch, from, to }: Share): Uint8Array<ArrayBuffer> =>
  batch.serials.subarray(from * SERIAL_BYTES, to * SERIAL_BYTES)

/**
 * Stores the results of a range of requests, and completes the batch if no request is left. `results` is `null` if the
 * requests were cancelled.
 */
export function settle({ batch, from, to }: Share, results: readonly BatchResult[] | null): void {
  for (const [at, result] of (results ?? []).entries()) batch.results[from + at] = result
  batch.open -= to - from
  if (batch.open === 0) batch.done()
}

/** Begins a batch with a copy of the requests, because they wait in a queue. */
export const beginBatch = (
  requests: readonly BatchRequest[],
  random: RandomSource,
): Omit<Batch, 'done' | 'now' | 'signal'> => ({
  requests: copyData(requests),
  serials: drawSerials(requests.length, random),
  results: [],
  open: requests.length,
  caller: new AsyncResource('leastwise'),
})
