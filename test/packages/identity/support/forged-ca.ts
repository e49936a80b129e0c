import { type Certificate, parseCertificate, type Signer } from 'leastwise/identity'
import { encodeElement, encodeSequence, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import { createNodeKey } from '../../../../packages/identity/src/node/signer.ts'
import { authorityKeyId, CA, CN, type ForgedExtension, type Forgery, forge, forgeName, subjectKeyId } from './forge.ts'
import { keyId } from './forged-names.ts'

/** The time around which the forged certificates are valid. */
export const FORGED_AT = Date.UTC(2026, 10, 21, 12, 0, 20)
const DAY_MS = 86_400_000

export interface ForgedCa {
  readonly certificate: Certificate
  readonly signer: Signer
}

/** How a certificate differs from that of a proper CA. */
export interface Flaw extends Partial<Forgery> {
  /** Replaces the extension of the same type. */
  readonly has?: ForgedExtension
  /** The type of an extension. */
  readonly lacks?: string
}

export const NO_KEY_ID: Flaw = { lacks: '2.5.29.14' }
export const BINDS_NAMES: Flaw = {
  has: {
    type: '2.5.29.30',
    critical: true,
    value: encodeSequence(encodeElement(0xa0, encodeSequence(encodeText(0x82, 'example')))),
  },
}

const keys: Signer[] = []
export const keyOf = (number: number): Signer => (keys[number] ??= createNodeKey())
export const nameOf = (number: number): Uint8Array => forgeName([CN, `ca-${number}`])

/** The CA `number`, signed by the CA `issuer`, and valid around `FORGED_AT`. A number decides name, key and key identifier. */
export async function forgedCa(
  number: number,
  { has, lacks, ...fields }: Flaw = {},
  issuer = number,
): Promise<ForgedCa> {
  const proper = [...CA, subjectKeyId(keyId(number)), ...(issuer === number ? [] : [authorityKeyId(keyId(issuer))])]
  const der = await forge({
    subject: nameOf(number),
    publicKey: keyOf(number).publicKey,
    issuer: nameOf(issuer),
    signer: keyOf(issuer),
    notBefore: FORGED_AT - DAY_MS,
    notAfter: FORGED_AT + 1000 * DAY_MS,
    extensions: [...proper.filter(({ type }) => type !== lacks && type !== has?.type), ...(has ? [has] : [])],
    ...fields,
  })
  return { certificate: parseCertificate(der), signer: keyOf(number) }
}
