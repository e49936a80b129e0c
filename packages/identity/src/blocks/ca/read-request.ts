import { webcrypto } from 'node:crypto'
import { checkOption } from '@leastwise/base'
import { readDocument } from '../../certificate/document.ts'
import { encodeOid } from '../../der/writer.ts'
import { IdentityError } from '../../errors.ts'
import { CSR_DOCUMENT, type Csr, parseCsr } from '../../issuing/csr.ts'
import { readPem, TYPES, type X509Input } from '../given-files.ts'

/** The bytes with which the identifier of each RSA key and RSA signature begins (RFC 8017 appendix C). */
const PKCS1 = Buffer.from(encodeOid('1.2.840.113549.1.1').subarray(2))

/**
 * Reads the certificate request that a host passes to `ca.sign`.
 *
 * @param options - With `rsa`, a request may have an RSA key. Only such a request loads `@peculiar/x509`.
 * @throws {@link IdentityError} `CSR_MALFORMED`, `CSR_TOO_LARGE`, `CSR_KEY_UNSUPPORTED`, and for an RSA request
 *   `CSR_SIGNATURE_INVALID`.
 * @throws TypeError if `csr` has a wrong type.
 */
export async function readRequest(csr: X509Input | Csr, { rsa }: { readonly rsa?: boolean | undefined }): Promise<Csr> {
  const given = (Reflect.get(Object(csr) as object, 'der') ?? csr) as X509Input
  checkOption('ca.sign', 'csr', given, 'PEM, DER or an object of @peculiar/x509', TYPES)
  const pem = readPem('certificate request', given, 'csr')
  try {
    return parseCsr(pem)
  } catch (error) {
    // The library accepts BER and trailing bytes. So it gets no request that the strict parser has found malformed.
    if (!(error instanceof IdentityError && error.code === 'CSR_KEY_UNSUPPORTED')) throw error
    const der = readDocument(pem, CSR_DOCUMENT)
    if (!Buffer.from(der).includes(PKCS1)) throw error
    if (rsa === true) return await (await import('../../x509/rsa-request.ts')).readRsaRequest(der, webcrypto)
    throw new IdentityError(
      'CSR_KEY_UNSUPPORTED',
      'certificate request uses RSA; open the CA with rsa: true, or make a P-256, P-384 or Ed25519 key',
    )
  }
}
