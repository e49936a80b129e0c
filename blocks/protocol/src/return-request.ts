// The request of a node whose certificate has expired. TLS cannot identify that node, so the request itself names it, and
// carries key links: signatures by which each of its keys has named the next. `ca/nodes/renew-returning-worker.ts` verifies them.

import { RETURN_CLAIM } from '@leastwise/base'
import { type Csr, signCsr } from '@leastwise/identity/certificate/csr.ts'
import { UTF8_STRING } from '@leastwise/identity/der/tags.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import { encodeCommonName, hasSubject } from './request-subject.ts'

// Specification: request of an expired node
// - form: a certificate request for the machine's next key, of up to about 5,200 characters in PEM
// - subject: `CN=returns NODE TIME LINKS;`, as a UTF8String
// - `TIME`: the machine's time in epoch milliseconds
// - `LINKS`: the machine's key links in base64. The last link names the key of the request

/** What a node without a valid certificate claims. Nothing in it is verified yet. */
export interface ReturnClaim {
  readonly nodeId: string
  readonly at: number
  readonly keyLinks: Uint8Array
}

const subjectFor = ({ nodeId, at, keyLinks }: ReturnClaim): Uint8Array =>
  encodeCommonName(UTF8_STRING, `returns ${nodeId} ${Math.floor(at)} ${Buffer.from(keyLinks).toString('base64')};`)

/** Creates the request with which an expired node asks for a certificate for its next key. */
export const createReturnRequest = async (nextKey: Signer, claim: ReturnClaim): Promise<Csr> =>
  await signCsr(nextKey, subjectFor(claim))

/** Returns null for any other request. */
export function returnClaimOf(csr: Csr): ReturnClaim | null {
  // `RETURN_CLAIM` matches the text that `subjectFor` writes. Latin-1 makes one character of each signed byte.
  const [, nodeId, at, links = ''] = RETURN_CLAIM.exec(Buffer.from(csr.tbs).toString('latin1')) ?? []
  if (nodeId === undefined) return null
  const claim = { nodeId, at: Number(at), keyLinks: Buffer.from(links, 'base64') }
  // The pattern has only searched the bytes. The claim counts if it encodes to exactly the subject that is there.
  return hasSubject(csr, subjectFor(claim)) ? claim : null
}
