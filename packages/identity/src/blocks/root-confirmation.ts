import { PRINTABLE_STRING, SET } from '../der/tags.ts'
import { encodeElement, encodeSequence } from '../der/writer.ts'
import { type Csr, signCsr } from '../issuing/csr.ts'
import type { Signer } from '../ports.ts'

// Table (confirmation of a root):
// - form | a certificate request for the machine's current key
// - subject | `CN=uses ROOT`, as a PrintableString. `ROOT` is the subject key identifier of the new root in hex
// - meaning | the machine trusts that root, and its connections use a certificate from it

/** The DER of the object identifier 2.5.4.3. */
const COMMON_NAME = Uint8Array.of(0x06, 0x03, 0x55, 0x04, 0x03)

const subjectFor = (rootId: string): Uint8Array =>
  encodeSequence(
    encodeElement(SET, encodeSequence(COMMON_NAME, encodeElement(PRINTABLE_STRING, Buffer.from(`uses ${rootId}`)))),
  )

/** Creates the request with which a machine confirms a new root. It travels through the host's `renew` function. */
export const createConfirmation = async (key: Signer, rootId: string): Promise<Csr> =>
  await signCsr(key, subjectFor(rootId))

export const confirmsRoot = ({ tbs }: Csr, rootId: string): boolean =>
  Buffer.from(tbs).includes(Buffer.from(subjectFor(rootId)))
