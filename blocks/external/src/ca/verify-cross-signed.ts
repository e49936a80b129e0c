import { equalBytes } from '@leastwise/base'
import {
  allWithFields,
  type Certificate,
  toCertificate,
  withFields,
} from '@leastwise/identity/certificate/certificate.ts'
import {
  BASIC_CONSTRAINTS,
  CLIENT_AUTH,
  type KeyUsage,
  SERVER_AUTH,
} from '@leastwise/identity/certificate/extensions.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { checkExtensionTypes } from './allowed-extensions.ts'
import { countAltNames, listExtensions } from './extension-list.ts'
import { mismatch } from './issued-mismatch.ts'
import { ISSUED_TOLERANCE_MS } from './verify-issued.ts'
import { type Vouchers, verifyVouched } from './vouched.ts'

/** Options of {@link verifyCrossSigned}: the new root, and the CAs that may have cross-signed it. */
export interface CrossSignedExpectation extends Vouchers {
  /** The self-signed certificate of the new root. */
  readonly root: Certificate
}

const CA_USAGES: readonly KeyUsage[] = ['keyCertSign', 'cRLSign', 'digitalSignature']
const NODE_USES: readonly string[] = [SERVER_AUTH, CLIENT_AUTH]

/**
 * Verifies that a certificate from the old root's external CA is a cross-signed copy of the new root. During a root
 * rotation, nodes present that copy after their own certificate.
 *
 * The subject and the key must equal those of the new root byte for byte, because chains are built by comparing them.
 * Both key identifiers must be present and correct. Without them, OpenSSL and Node refuse the chain as untrusted if two
 * roots have the same name.
 *
 * @returns The verified certificate.
 * @throws {@link IdentityError} for the field that differs: `ISSUED_KEY_MISMATCH`, `ISSUED_SUBJECT_MISMATCH`,
 *   `ISSUED_NAMES_MISMATCH`, `ISSUED_CONSTRAINTS_MISMATCH` (not a CA, or another path length), `ISSUED_USAGE_MISMATCH`,
 *   `ISSUED_EXTENSION_UNEXPECTED`, `ISSUED_KEY_ID_MISMATCH` or `ISSUED_LIFETIME_MISMATCH` (not valid now, or expires
 *   after the new root or the issuer). `ISSUED_ISSUER_UNTRUSTED` if it does not chain to an old root.
 */
export async function verifyCrossSigned(
  certificate: Certificate,
  expected: CrossSignedExpectation,
): Promise<Certificate> {
  certificate = toCertificate(certificate)
  const { now } = expected
  const root = withFields(expected.root)
  if (!equalBytes(certificate.publicKey, root.publicKey))
    throw mismatch('ISSUED_KEY_MISMATCH', 'is for another key than that of the new root')
  if (!equalBytes(certificate.subject.der, root.subject.der)) throw subjectMismatch(certificate, root)
  checkExtensions(certificate, root, expected)
  if (!isWithin(certificate, now) || certificate.notAfter > root.notAfter + ISSUED_TOLERANCE_MS)
    throw mismatch('ISSUED_LIFETIME_MISMATCH', 'is not valid now, or expires later than the new root')
  await verifyVouched(certificate, expected)
  return certificate
}

const sortedAttributesOf = ({ subject }: Certificate): string =>
  JSON.stringify(subject.attributes.map(({ type, value }) => `${type}=${value}`).sort())

/** cfssl encodes each name anew, and no profile changes that. So only another root helps. */
const subjectMismatch = (certificate: Certificate, root: Certificate): IdentityError =>
  sortedAttributesOf(certificate) === sortedAttributesOf(root)
    ? new IdentityError(
        'ISSUED_SUBJECT_MISMATCH',
        'the external CA has encoded the name of the new root in another string type or order, as cfssl does with a name that is not a PrintableString; make the new root with cfssl genkey -initca, and then rotate again if you need this root',
      )
    : mismatch('ISSUED_SUBJECT_MISMATCH', 'has a different subject than the new root')

function checkExtensions(certificate: Certificate, root: Certificate, { roots, intermediates = [] }: Vouchers): void {
  const extensions = listExtensions(certificate)
  if (countAltNames(extensions) > 0)
    throw mismatch('ISSUED_NAMES_MISMATCH', 'has subject alternative names, which a root must not have')
  const constraints = extensions.find(({ type }) => type === BASIC_CONSTRAINTS)
  if (!certificate.isCa || certificate.pathLength !== root.pathLength || constraints?.critical !== true)
    throw mismatch('ISSUED_CONSTRAINTS_MISMATCH', 'is not a CA certificate with the basic constraints of the new root')
  const { keyUsage, extKeyUsage } = certificate
  const fit = keyUsage?.includes('keyCertSign') === true && keyUsage.every((usage) => CA_USAGES.includes(usage))
  // The extended key usages of a CA restrict the certificates that it issues. So they must include those of a node.
  if (!fit || (extKeyUsage !== null && !NODE_USES.every((use) => extKeyUsage.includes(use))))
    throw mismatch('ISSUED_USAGE_MISMATCH', 'has key usages that do not allow it to issue node certificates')
  checkExtensionTypes(extensions)
  const { authorityKeyId } = certificate
  const named =
    authorityKeyId !== null &&
    allWithFields([...roots, ...intermediates]).some(
      ({ subjectKeyId }) => subjectKeyId !== null && equalBytes(subjectKeyId, authorityKeyId),
    )
  const same =
    root.subjectKeyId !== null &&
    certificate.subjectKeyId !== null &&
    equalBytes(root.subjectKeyId, certificate.subjectKeyId)
  if (!named || !same)
    throw mismatch('ISSUED_KEY_ID_MISMATCH', 'lacks the key identifier of its issuer or that of the new root')
}
