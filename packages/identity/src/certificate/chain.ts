import { checkShape } from '@leastwise/base'
import type { Refusal } from '../der/reader.ts'
import { IdentityError } from '../errors.ts'
import { type Certificate, MAX_CERTIFICATE_BYTES, readCertificate, withFields } from './certificate.ts'
import { pemSizeOf } from './document.ts'
import { parsePem, pemBytes } from './pem.ts'

/** The maximum length of a presented chain: a leaf, an intermediate, and a cross-signed root during a rotation. */
export const MAX_CHAIN_CERTIFICATES = 3

const MAX_CHAIN_BYTES = MAX_CHAIN_CERTIFICATES * pemSizeOf(MAX_CERTIFICATE_BYTES)
const REFUSAL: Refusal = { code: 'CERTIFICATE_MALFORMED', document: 'certificate chain' }

/** The strict parser. `certificate/parse-files.ts` has the public one, and explains both. */
export function parseCertificateChain(pem: string | Uint8Array): readonly Certificate[] {
  if (pem.length > MAX_CHAIN_BYTES)
    throw new IdentityError(
      'CERTIFICATE_TOO_LARGE',
      `certificate chain is larger than ${MAX_CHAIN_BYTES} bytes; send only the leaf and its intermediates`,
    )
  const blocks = parsePem('CERTIFICATE', pemBytes(pem), REFUSAL)
  if (blocks.length > MAX_CHAIN_CERTIFICATES) {
    throw new IdentityError(
      'CERTIFICATE_MALFORMED',
      `certificate chain has ${blocks.length} certificates; send at most ${MAX_CHAIN_CERTIFICATES}`,
    )
  }
  return blocks.map((der) => {
    if (der.length > MAX_CERTIFICATE_BYTES)
      throw new IdentityError(
        'CERTIFICATE_TOO_LARGE',
        `a certificate in the chain is larger than ${MAX_CERTIFICATE_BYTES} bytes; send a smaller one`,
      )
    return readCertificate(der)
  })
}

/**
 * Returns the concatenated PEM of the certificates, which is the form in which a node stores and presents its chain.
 *
 * @example
 * ```ts
 * import { formatCertificateChain, parseCertificateChain, selfSignedRoot } from 'leastwise/identity'
 * import { createNodeKey, systemPorts as options } from 'leastwise/identity/node'
 *
 * const root = await selfSignedRoot(createNodeKey(), options)
 *
 * const pem = formatCertificateChain([root]) // for a file, or for the option `cert` of TLS
 * assert.equal(parseCertificateChain(pem)[0]?.serial, root.serial)
 * ```
 */
export function formatCertificateChain(chain: readonly Certificate[]): string {
  return [...chain].map(pemOf).join('')
}

function pemOf(givenCertificate: Certificate): string {
  const certificate = 'pem' in Object(givenCertificate) ? givenCertificate : withFields(givenCertificate)
  checkShape('each certificate', certificate, 'pem', 'a result of parseCertificate')
  return certificate.pem
}
