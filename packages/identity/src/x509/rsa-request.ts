import { canSign, readSignatureAlgorithm, skipPublicKey } from '../certificate/algorithms.ts'
import { CSR_DOCUMENT, type Csr } from '../certificate/csr.ts'
import { formatPem } from '../certificate/pem.ts'
import { descend, openDer, skipElement } from '../der/reader.ts'
import { SEQUENCE } from '../der/tags.ts'
import { IdentityError } from '../errors.ts'

/** The fields of a {@link Csr}. Its declared `keyType` has only the keys of a manager's nodes. */
type RsaCsr = Omit<Pick<Csr, keyof Csr & string>, 'keyType'> & { readonly keyType: 'rsa' }

/** Returns the result of `read`. Any error becomes an error with this code and message. */
function orRefuse<Result>(code: 'CSR_KEY_UNSUPPORTED' | 'CSR_MALFORMED', message: string, read: () => Result): Result {
  try {
    return read()
  } catch (cause) {
    throw new IdentityError(code, `certificate request ${message}`, { cause })
  }
}

// Limit: RSA key of a request to `openCa`. Allowed: 2,048 to 8,192 bits. Beyond it: `CSR_KEY_UNSUPPORTED`.
const UNSUPPORTED_KEY = 'has an unsupported key; make a plain RSA key of 2048 to 8192 bits with exponent 65537'
const UNSUPPORTED_SIGNATURE =
  'has a signature algorithm that is not accepted; sign it with RSA PKCS #1 v1.5 and SHA-256, SHA-384 or SHA-512'

/**
 * Reads a certificate request with an RSA key, and verifies its signature. The key and the signature algorithm must be
 * among those that a peer accepts in a certificate.
 *
 * @param provider - A Web Crypto provider. The library's default is not used, because the application may have replaced
 *   it.
 * @throws {@link IdentityError} `CSR_MALFORMED`, `CSR_KEY_UNSUPPORTED`, `CSR_SIGNATURE_INVALID`.
 */
export async function readRsaRequest(
  der: Uint8Array<ArrayBuffer>,
  provider: { readonly subtle: object },
): Promise<Csr> {
  const { refusal } = CSR_DOCUMENT
  // With a static import, the build would put the library into the part that every program loads.
  const { toPkcs10 } = await import('./index.ts')
  const request = orRefuse('CSR_MALFORMED', 'cannot be read; make it again', () => toPkcs10({ der } as Csr))
  const key = orRefuse('CSR_KEY_UNSUPPORTED', UNSUPPORTED_KEY, () => {
    const publicKey = new Uint8Array(request.publicKey.rawData)
    const { keyType, bitsAt } = skipPublicKey(openDer(publicKey, refusal), 'CSR_KEY_UNSUPPORTED')
    if (keyType !== 'rsa') throw new RangeError(`the key is ${keyType}`)
    return { keyType, publicKey, keyBits: publicKey.subarray(bitsAt) }
  })
  // The library does not return the signed bytes, which an authority needs for its own verification.
  const signed = orRefuse('CSR_KEY_UNSUPPORTED', UNSUPPORTED_SIGNATURE, () => {
    const reader = openDer(der, refusal)
    descend(reader, SEQUENCE)
    const tbs = der.subarray(skipElement(reader, SEQUENCE), reader.at)
    const signatureAlgorithm = readSignatureAlgorithm(reader, 'CSR_KEY_UNSUPPORTED')
    if (!canSign('rsa', signatureAlgorithm)) throw new RangeError(`the algorithm is ${signatureAlgorithm}`)
    return { tbs, signatureAlgorithm, signature: new Uint8Array(request.signature) }
  })
  if (!(await request.verify(provider as Crypto).catch(() => false)))
    throw new IdentityError(
      'CSR_SIGNATURE_INVALID',
      'certificate request is not signed by the key that it carries; sign it with that key',
    )
  const csr: RsaCsr = { der, pem: formatPem('CERTIFICATE REQUEST', der), ...key, ...signed }
  return csr as unknown as Csr
}
