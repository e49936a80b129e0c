// A chunk is the group of requests that the main thread of an issue pool sends to a worker thread in one message. This
// file packs a chunk, issues its certificates, and unpacks the answer.
//
// A share is a range of the requests of one call. An answer has all certificates in one buffer, and `each` has the
// length of each certificate, or the error of that request.

import { concatBytes } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { type Certificate, ownCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCsr } from '@leastwise/identity/certificate/parse-files.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import { allowShortLifetime } from '@leastwise/identity/issuing/grant.ts'
import { issueCertificate } from '@leastwise/identity/issuing/issue-node.ts'
import { SERIAL_BYTES } from '@leastwise/identity/issuing/new-certificate.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { type BatchRequest, type BatchResult, type Share, serialsOf } from './batch.ts'
import { type IssueChunk, type IssueItem, type IssueOutcome, type IssueOutcomes, refusalOf } from './issue-message.ts'

/**
 * Issues the certificate for one request with {@link parseCsr} and {@link issueCertificate}, using the given serial
 * number.
 */
export async function issueRequest(
  authority: Authority,
  { csr, grant }: BatchRequest,
  serial: Uint8Array<ArrayBuffer>,
  now: number,
): Promise<Certificate> {
  // The main thread has drawn the serial number already, so this random source only returns it.
  const options = { random: { bytes: () => serial }, now, verifier: systemVerifier, digest: systemDigest }
  return await issueCertificate(authority, parseCsr(csr), grant, options)
}

const itemOf = ({ csr, grant }: BatchRequest, now: number): IssueItem => ({
  // The bytes are copied, because posting a view would clone its whole buffer.
  csr: typeof csr === 'string' ? csr : new Uint8Array(csr),
  grant,
  short: grant[allowShortLifetime] === true,
  now,
})

/** Combines requests of one or more batches into one message for a worker thread. */
export function chunkOf(id: number, shares: readonly Share[]): IssueChunk {
  const items = shares.flatMap(({ batch, from, to }) =>
    batch.requests.slice(from, to).map((request) => itemOf(request, batch.now)),
  )
  return { id, items, serials: concatBytes(shares.map(serialsOf)) }
}

/** Issues the certificates of one message from the main thread, in order. */
export async function issueChunk(authority: Authority, { items, serials }: IssueChunk): Promise<IssueOutcomes> {
  const each: IssueOutcome[] = []
  const certificatesInDer: Uint8Array[] = []
  for (const [index, { csr, grant, short, now }] of items.entries()) {
    const serial = new Uint8Array(serials.subarray(index * SERIAL_BYTES, (index + 1) * SERIAL_BYTES))
    const granted = short ? ({ ...grant, [allowShortLifetime]: true } as const) : grant
    try {
      const { der } = await issueRequest(authority, { csr, grant: granted }, serial, now)
      certificatesInDer.push(der)
      each.push(der.length)
    } catch (error) {
      each.push(refusalOf(error))
    }
  }
  return { each, certificates: concatBytes(certificatesInDer) }
}

/** Converts the answer of a worker thread into one {@link BatchResult} for each request. */
export function* resultsOf({ each, certificates }: IssueOutcomes): Generator<BatchResult, void, void> {
  let offset = 0
  for (const outcome of each) {
    if (typeof outcome === 'number') {
      yield { certificate: ownCertificate(certificates.subarray(offset, offset + outcome)) }
      offset += outcome
    } else if ('mistake' in outcome) {
      yield { error: outcome.mistake }
    } else {
      const { code, message, retryable } = outcome
      yield { error: new IdentityError(code, message, { retryable }) }
    }
  }
}
