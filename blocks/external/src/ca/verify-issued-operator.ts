import { equalBytes } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { CLIENT_AUTH } from '@leastwise/identity/certificate/extensions.ts'
import { type OperatorGrant, operatorValidity } from '@leastwise/membership/operator/issue-operator.ts'
import { OPERATOR_UNIT } from '@leastwise/membership/operator/operator-identity.ts'
import { checkExtensionTypes } from './allowed-extensions.ts'
import { countAltNames, listExtensions } from './extension-list.ts'
import { mismatch } from './issued-mismatch.ts'
import { checkLifetime, checkMarks, checkSubject, sameSet } from './verify-issued.ts'
import { type Vouchers, verifyVouched } from './vouched.ts'

/**
 * Options of {@link verifyIssuedOperator}: the CSR and the grant that were sent, and the trusted roots. A root must
 * sign an operator's certificate directly.
 */
export interface IssuedOperatorExpectation extends Omit<Vouchers, 'intermediates'> {
  readonly csr: Csr
  readonly grant: OperatorGrant
}

/**
 * Verifies field by field that an operator's certificate from an external CA matches the request. It must be only for
 * TLS clients, have no alternative names, and not exceed the granted lifetime. The CA has the same freedom as in
 * {@link verifyIssued}, and there is no minimum lifetime.
 *
 * @throws IdentityError with the codes of {@link verifyIssued}.
 */
export async function verifyIssuedOperator(
  certificate: Certificate,
  expected: IssuedOperatorExpectation,
): Promise<Certificate> {
  const { csr, grant, now, roots, verifier } = expected
  if (!equalBytes(certificate.publicKey, csr.publicKey))
    throw mismatch('ISSUED_KEY_MISMATCH', 'is for another key than the request')
  checkSubject(certificate, [grant.clusterId, OPERATOR_UNIT, grant.operatorId])
  if (certificate.isCa) throw mismatch('ISSUED_CONSTRAINTS_MISMATCH', 'is a CA certificate')
  const extensions = listExtensions(certificate)
  if (countAltNames(extensions) > 0)
    throw mismatch(
      'ISSUED_NAMES_MISMATCH',
      'has a subject alternative name, which an operator certificate must not have',
    )
  if (!sameSet(certificate.keyUsage, ['digitalSignature']) || !sameSet(certificate.extKeyUsage, [CLIENT_AUTH]))
    throw mismatch('ISSUED_USAGE_MISMATCH', 'has key usages other than digitalSignature and clientAuth')
  checkExtensionTypes(extensions)
  checkMarks(certificate, { purposes: [CLIENT_AUTH], keyIdentifiers: 'optional' })
  checkLifetime(certificate, operatorValidity(grant, now), now)
  await verifyVouched(certificate, { roots, now, verifier })
  return certificate
}
