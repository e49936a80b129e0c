// An external CA may be misconfigured or malicious. So its certificate is used only if it has the requested key and
// names, grants nothing more, and leads to a root of the cluster.

import { copyArgument, equalBytes } from '@leastwise/base'
import { type Certificate, toCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { CLIENT_AUTH, type KeyUsage, SERVER_AUTH } from '@leastwise/identity/certificate/extensions.ts'
import { NODE_RULES, type PathRules } from '@leastwise/identity/certificate/issuer-rules.ts'
import { holderOf } from '@leastwise/identity/certificate/names/name.ts'
import { roleName } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { allowShortLifetime, askedValidity, type Grant } from '@leastwise/identity/issuing/grant.ts'
import { MAX_BACKDATE_MS, MIN_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { checkLeaf } from '@leastwise/identity/verifying/leaf-rules.ts'
import { checkExtensionTypes } from './allowed-extensions.ts'
import { countAltNames, listExtensions } from './extension-list.ts'
import { mismatch } from './issued-mismatch.ts'
import { nodeNames } from './node-names.ts'
import { type Vouchers, verifyVouched } from './vouched.ts'

/** Options of {@link verifyIssued}: the CSR and the grant that were sent, and the CAs that may have signed. */
export interface IssuedExpectation extends Vouchers {
  readonly csr: Csr
  readonly grant: Grant
}

/**
 * The tolerance for the validity times of a certificate from an external CA: one minute. cfssl rounds the current time
 * to a full minute, and clocks differ slightly.
 */
export const ISSUED_TOLERANCE_MS = 60_000

const KEY_USAGES: readonly KeyUsage[] = ['digitalSignature', 'keyEncipherment']
// An Ed25519 key cannot encrypt, so it should have only this usage (RFC 9295 section 3). `KEY_USAGES` is accepted for
// it too, because a CA may have one profile for all key types.
const SIGNING_USAGES: readonly KeyUsage[] = ['digitalSignature']
const EXT_KEY_USAGES: readonly string[] = [SERVER_AUTH, CLIENT_AUTH]

/** Whether both lists have the same members in any order. `right` must have no duplicates. */
export const sameSet = (left: readonly string[] | null, right: readonly string[]): boolean =>
  left?.length === right.length && right.every((member) => left.includes(member))

/**
 * Verifies field by field that a node certificate from an external CA matches the request, and that it chains to a root
 * of the cluster. The CA may choose the serial number, the key identifiers, the string types and the order of entries,
 * and may shorten the lifetime. It must not grant anything more. Every peer accepts a certificate that passes this
 * check. Without the check, a misconfigured CA could lock out one node or all nodes.
 *
 * The validity period must meet these rules:
 *
 * - The end is between now and the requested end plus {@link ISSUED_TOLERANCE_MS}, and not after the end of any issuer.
 * - The start is between {@link MAX_BACKDATE_MS} ago and now, with the same tolerance on both sides.
 * - The period is at least {@link MIN_LIFETIME_MS}, unless the grant has {@link allowShortLifetime}.
 *
 * @returns The verified certificate.
 * @throws {@link IdentityError} for the field that differs: `ISSUED_KEY_MISMATCH`, `ISSUED_SUBJECT_MISMATCH`,
 *   `ISSUED_NAMES_MISMATCH`, `ISSUED_CONSTRAINTS_MISMATCH`, `ISSUED_USAGE_MISMATCH`, `ISSUED_EXTENSION_UNEXPECTED` or
 *   `ISSUED_LIFETIME_MISMATCH`. `ISSUED_ISSUER_UNTRUSTED` if it does not chain to a root. `LIFETIME_TOO_SHORT` if the
 *   grant's own lifetime is below the minimum.
 * @throws RangeError if a duration or a time of the grant is invalid.
 */
export async function verifyIssued(certificate: Certificate, expected: IssuedExpectation): Promise<Certificate> {
  certificate = toCertificate(certificate)
  const { csr, now } = expected
  const grant = copyArgument(expected.grant)
  if (!equalBytes(certificate.publicKey, csr.publicKey))
    throw mismatch('ISSUED_KEY_MISMATCH', 'is for another key than the request')
  checkSubject(certificate, [grant.clusterId, roleName(grant.role), grant.nodeId])
  checkExtensions(certificate, grant)
  checkMarks(certificate, NODE_RULES)
  const asked = askedValidity(grant, now)
  // The CA requests no time beyond the issuer's end. So a certificate that outlives its issuer fails both of the next
  // checks, and only the first one names the cause.
  const issuers = await verifyVouched(certificate, expected)
  checkLifetime(certificate, asked, now)
  const { notBefore, notAfter } = certificate
  if (notAfter - notBefore < MIN_LIFETIME_MS && grant[allowShortLifetime] !== true)
    throw mismatch('ISSUED_LIFETIME_MISMATCH', 'has too short a lifetime for a node')
  if (grant.zone === undefined && issuers.some(({ nameConstraints }) => nameConstraints !== null))
    throw mismatch('ISSUED_NAMES_MISMATCH', 'has an issuer with name constraints, so the node needs a zone')
  return certificate
}

/**
 * Applies the peers' rules for leaf certificates, and throws `ISSUED_EXTENSION_UNEXPECTED` if one fails. After the
 * other checks, this catches extensions that are wrongly marked as critical.
 */
export function checkMarks(certificate: Certificate, rules: PathRules): void {
  try {
    checkLeaf(certificate, rules)
  } catch (cause) {
    throw mismatch('ISSUED_EXTENSION_UNEXPECTED', 'has a wrong critical flag on an extension', { cause })
  }
}

/** Throws `ISSUED_SUBJECT_MISMATCH` unless the subject consists of exactly the requested `O`, `OU` and `CN`. */
export function checkSubject(certificate: Certificate, [cluster, unit, id]: readonly [string, string, string]): void {
  const holder = holderOf(certificate.subject)
  const isSame = holder?.organization === cluster && holder.unit === unit && holder.common === id
  if (!isSame) throw mismatch('ISSUED_SUBJECT_MISMATCH', 'has another subject than was asked for')
}

function checkExtensions(certificate: Certificate, grant: Grant): void {
  if (certificate.isCa) throw mismatch('ISSUED_CONSTRAINTS_MISMATCH', 'is a CA certificate')
  const extensions = listExtensions(certificate)
  const names = nodeNames(grant)
  const uris = grant.spiffeId === undefined ? [] : [grant.spiffeId]
  const foundUris = certificate.altNames.flatMap((name) => (name.kind === 'uri' ? [name.value] : []))
  const count = names.length + uris.length
  if (!sameSet(certificate.dnsNames, names) || !sameSet(foundUris, uris) || countAltNames(extensions) !== count)
    throw mismatch('ISSUED_NAMES_MISMATCH', 'has other alternative names than were asked for')
  const signsAlone = certificate.keyType === 'ed25519' && sameSet(certificate.keyUsage, SIGNING_USAGES)
  if (!(signsAlone || sameSet(certificate.keyUsage, KEY_USAGES)) || !sameSet(certificate.extKeyUsage, EXT_KEY_USAGES))
    throw mismatch(
      'ISSUED_USAGE_MISMATCH',
      'has key usages other than digitalSignature, keyEncipherment, serverAuth and clientAuth',
    )
  checkExtensionTypes(extensions)
}

/**
 * Throws `ISSUED_LIFETIME_MISMATCH` if a certificate expires later than requested, is backdated too far, or is not
 * valid now.
 */
export function checkLifetime(certificate: Certificate, asked: Validity, now: number): void {
  const { notBefore, notAfter } = certificate
  const problem =
    notAfter > asked.notAfter + ISSUED_TOLERANCE_MS
      ? 'expires later than requested'
      : notBefore < now - MAX_BACKDATE_MS - ISSUED_TOLERANCE_MS
        ? 'has a notBefore too far in the past'
        : notBefore > now + ISSUED_TOLERANCE_MS
          ? 'is not valid yet'
          : notAfter < now
            ? 'has ended'
            : null
  if (problem !== null) throw mismatch('ISSUED_LIFETIME_MISMATCH', problem)
}
