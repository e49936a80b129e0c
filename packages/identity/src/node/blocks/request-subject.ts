// A machine tells its CA more than its key in the subject of a request, because only the request travels through the
// host's `renew` function.

import { SET } from '../../der/tags.ts'
import { encodeElement, encodeSequence } from '../../der/writer.ts'
import type { Csr } from '../../request/csr.ts'

/** The DER of the object identifier 2.5.4.3. */
const COMMON_NAME = Uint8Array.of(0x06, 0x03, 0x55, 0x04, 0x03)

/** Encodes a subject that has only a common name, as a string with this tag. */
export const encodeCommonName = (tag: number, text: string): Uint8Array =>
  encodeSequence(encodeElement(SET, encodeSequence(COMMON_NAME, encodeElement(tag, Buffer.from(text)))))

/** Whether the signed part of a request has this subject. */
export const hasSubject = ({ tbs }: Csr, subject: Uint8Array): boolean =>
  Buffer.from(tbs).includes(Buffer.from(subject))
