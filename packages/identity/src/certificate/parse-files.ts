// The public parsers, which also read untidy files. Each wraps a strict parser of the same name. That accepts PEM only
// in its canonical form, so that its caller may store or compare the text.

import { type Certificate, parseCertificate as strictCertificate } from './certificate.ts'
import { parseCertificateChain as strictChain } from './chain.ts'
import { type Csr, parseCsr as strictCsr } from './csr.ts'
import { parseGiven, type X509Input } from './pem-file.ts'
import { parseTrustBundle as strictBundle, type TrustBundle } from './trust-bundle.ts'

/**
 * Parses a certificate signing request from PEM (a string or bytes) or from DER. PEM may have any line ends and
 * surrounding text. So store and pass on the `pem` of the result, and not the input.
 *
 * This function does not verify the signature. {@link verifyCsr} does.
 *
 * @throws {@link IdentityError} `CSR_MALFORMED` if the input is not a CSR, `CSR_TOO_LARGE` above 8 KiB,
 *   `CSR_KEY_UNSUPPORTED` if nodes cannot use its key type or signature algorithm.
 * @see RFC 2986 section 4
 *
 * @example
 * ```ts
 * import { createCsr, parseCsr } from 'leastwise/identity'
 * import { createNodeKey } from 'leastwise/identity/node'
 *
 * const { pem } = await createCsr(createNodeKey('ed25519')) // the body of a request to your server
 * assert.equal(parseCsr(pem).keyType, 'ed25519')
 * assert.throws(() => parseCsr('hello'), { code: 'CSR_MALFORMED' })
 * ```
 */
export function parseCsr(input: X509Input | ArrayBuffer): Csr {
  return parseGiven('certificate request', strictCsr, input)
}

/**
 * Parses one certificate from PEM (a string or bytes) or from DER. It accepts only version 3. PEM may have any line
 * ends and surrounding text. So store and pass on the `pem` of the result, and not the input.
 *
 * @throws {@link IdentityError} `CERTIFICATE_MALFORMED` if the input is not a certificate, `CERTIFICATE_TOO_LARGE`
 *   above 16 KiB, `CERTIFICATE_UNSUPPORTED` if the key type or the signature algorithm is not accepted.
 * @see RFC 5280 section 4.1
 *
 * @example
 * ```ts
 * import { parseCertificate } from 'leastwise/identity'
 * import { memoryStore, openCa } from 'leastwise/identity/node'
 *
 * await using ca = await openCa({ store: memoryStore() })
 * const { isCa, notAfter } = parseCertificate(ca.trustBundle)
 * assert.ok(isCa && notAfter > Date.now())
 * ```
 */
export function parseCertificate(input: X509Input | ArrayBuffer): Certificate {
  return parseGiven('certificate', strictCertificate, input)
}

/**
 * Parses a node's certificate chain from PEM: its own certificate, followed by intermediates. It does not check the
 * order or the signatures.
 *
 * @throws {@link IdentityError} `CERTIFICATE_MALFORMED` unless the text is 1 to 3 certificates in PEM,
 *   `CERTIFICATE_TOO_LARGE` or `CERTIFICATE_UNSUPPORTED` as for a single certificate.
 *
 * @example
 * ```ts
 * import { parseCertificateChain } from 'leastwise/identity'
 * import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
 *
 * await using ca = await openCa({ store: memoryStore() })
 * await using me = await openIdentity({ store: memoryStore(), ca })
 *
 * const [own] = parseCertificateChain(me.certificate)
 * assert.ok(own !== undefined && own.notAfter > Date.now()) // the end of the certificate, in milliseconds
 * ```
 */
export function parseCertificateChain(pem: X509Input | ArrayBuffer): readonly Certificate[] {
  return parseGiven('certificate', strictChain, pem)
}

/**
 * Parses a trust bundle, whose PEM blocks must all be different certificates. Text around them is ignored.
 *
 * Parsing does not establish trust. {@link verifyTrustBundleRoots} checks that each certificate is a valid root, and
 * the digest in a join token proves that it is the right bundle.
 *
 * @throws {@link IdentityError} `TRUST_BUNDLE_MALFORMED` if the format is wrong, `TRUST_BUNDLE_TOO_LARGE` above 64 KiB
 *   or 16 roots, `CERTIFICATE_MALFORMED`, `CERTIFICATE_TOO_LARGE` or `CERTIFICATE_UNSUPPORTED` if a block is not an
 *   accepted certificate.
 *
 * @example
 * ```ts
 * import { parseTrustBundle } from 'leastwise/identity'
 * import { memoryStore, openCa } from 'leastwise/identity/node'
 *
 * await using ca = await openCa({ store: memoryStore() })
 * const { roots } = parseTrustBundle(ca.trustBundle) // for `verifyPeer`
 * assert.equal(roots.length, 1)
 * ```
 */
export function parseTrustBundle(pem: X509Input | ArrayBuffer): TrustBundle {
  return parseGiven('root certificate', strictBundle, pem)
}
