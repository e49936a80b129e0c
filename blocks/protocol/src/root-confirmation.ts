// During a root rotation, a machine tells the CA that it uses the new root. The CA waits for that before it drops the
// old root, which would otherwise lock the machine out. The confirmation is a certificate request with a special
// subject, so that it travels through the application's route for renewals.

import { type Csr, signCsr } from '@leastwise/identity/certificate/csr.ts'
import { PRINTABLE_STRING } from '@leastwise/identity/der/tags.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import { encodeCommonName, hasSubject } from './request-subject.ts'

// Specification: confirmation of a root
// - form: a certificate request for the machine's current key
// - subject: `CN=uses ROOT`, as a PrintableString. `ROOT` is the subject key identifier of the new root in hex
// - meaning: the machine trusts that root, and its connections use a certificate from it

const subjectFor = (rootId: string): Uint8Array => encodeCommonName(PRINTABLE_STRING, `uses ${rootId}`)

/** Creates the request with which a machine confirms a new root. */
export const createConfirmation = async (key: Signer, rootId: string): Promise<Csr> =>
  await signCsr(key, subjectFor(rootId))

export const confirmsRoot = (csr: Csr, rootId: string): boolean => hasSubject(csr, subjectFor(rootId))

/** Whether the request confirms any root. It may arrive after the end of its rotation. */
export function isConfirmation(csr: Csr): boolean {
  // In DER, the byte after the common name is 0x30, which reads as the hex digit `0`. So the pattern matches too much.
  // The byte before the common name is its length, and says where the id of the root ends.
  const requestText = Buffer.from(csr.tbs).toString('latin1')
  const [, lengthByte = '', hexDigits = ''] = /(.)uses ([0-9a-f]+)/s.exec(requestText) ?? []
  const rootIdLength = lengthByte.charCodeAt(0) - 'uses '.length
  return hexDigits !== '' && confirmsRoot(csr, hexDigits.slice(0, rootIdLength))
}
