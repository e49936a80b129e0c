// Writes and finds a message to the CA in the subject of a certificate request. The message goes there because the
// application's `renew` function carries only the request. There are two messages:
//
// - `uses ROOT`: the machine has switched to a new root (`root-confirmation.ts`).
// - `returns NODE TIME LINKS;`: an expired node asks for a certificate (`return-request.ts`).

import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { SET } from '@leastwise/identity/der/tags.ts'
import { encodeElement, encodeSequence } from '@leastwise/identity/der/writer.ts'

/** The DER of the object identifier 2.5.4.3, which marks a common name (CN). */
const COMMON_NAME = /* @__PURE__ */ Uint8Array.of(0x06, 0x03, 0x55, 0x04, 0x03)

/** Encodes a subject that has only a common name, as a string with this tag. */
export const encodeCommonName = (tag: number, text: string): Uint8Array =>
  encodeSequence(encodeElement(SET, encodeSequence(COMMON_NAME, encodeElement(tag, Buffer.from(text)))))

/**
 * Whether the signed part of a request (`tbs`) contains this subject. Its place does not matter, because the sender has
 * chosen and signed all of these bytes. A match is only a claim: the CA must still verify who sent it.
 */
export const hasSubject = ({ tbs }: Csr, subject: Uint8Array): boolean =>
  Buffer.from(tbs).includes(Buffer.from(subject))
