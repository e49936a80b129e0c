// An issuer joins parts that are already in DER. A part with further bytes would move the borders of the fields, and
// could bring its own extensions. `given-object.ts` keeps such parts out. This is the second guard.

import { equalBytes } from '@leastwise/base'
import { type Certificate, ownCertificate } from '../certificate/certificate.ts'
import { readLayout } from '../certificate/certificate-layout.ts'
import { IdentityError } from '../errors.ts'

const REMEDY = 'pass the request as PEM, and change no parsed object'

/**
 * Parses a certificate that this package has just signed, and returns it only if it has this key and these extensions.
 *
 * @param extensions - The field `extensions` of the profile in DER, with its tag.
 */
export function readIssued(der: Uint8Array<ArrayBuffer>, publicKey: Uint8Array, extensions: Uint8Array): Certificate {
  const layout = readLayout(der, 'lazy')
  const { key, tbsEnd } = layout
  if (!equalBytes(der.subarray(key.start, key.end), publicKey))
    throw new IdentityError('ISSUED_KEY_MISMATCH', `the new certificate has another key than its request; ${REMEDY}`)
  // The parser allows only the extensions after the key.
  if (!equalBytes(der.subarray(key.end, tbsEnd), extensions))
    throw new IdentityError(
      'ISSUED_EXTENSION_UNEXPECTED',
      `the new certificate has other extensions than its profile; ${REMEDY}`,
    )
  return ownCertificate(der, layout)
}
