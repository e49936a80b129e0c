import { equalBytes } from '@leastwise/base'
import type { Certificate } from './certificate.ts'
import {
  AUTHORITY_KEY_ID,
  BASIC_CONSTRAINTS,
  CLIENT_AUTH,
  NAME_CONSTRAINTS,
  SERVER_AUTH,
  SUBJECT_ALT_NAME,
  SUBJECT_KEY_ID,
} from './extensions.ts'
import { isWithin } from './validity.ts'

/** Rules for a chain, besides those that always hold. */
export interface PathRules {
  /** Object identifiers of the uses that an issuer must leave to those below, if it names any. */
  readonly purposes?: readonly string[]
  /** Whether certificates without key identifiers are let pass. Identifiers that are there must agree in any case. */
  readonly keyIdentifiers?: 'required' | 'optional'
  /** How many intermediates may stand between leaf and root, the twin of a root not counted. */
  readonly maxIntermediates?: number
  /** True for an intermediate that has been withdrawn: nothing that it signed is valid any more. */
  readonly isRevokedIssuer?: (issuer: Certificate) => boolean
}

/**
 * What every peer holds the issuers of a node to. A node is server and client. Docker's cross-signed roots name no key of their issuer, so that identifiers
 * cannot be asked for.
 */
export const NODE_RULES: PathRules = { purposes: [SERVER_AUTH, CLIENT_AUTH], keyIdentifiers: 'optional' }

/** True when a certificate bears the name of its issuer: a root, or the twin of a root that another key has signed. */
export const isSelfIssued = ({ subject, issuer }: Certificate): boolean => equalBytes(subject.der, issuer.der)

/** True when one of these extensions is marked as critical, which RFC 5280 forbids for them. */
export const isWronglyCritical = (critical: readonly string[]): boolean =>
  critical.includes(SUBJECT_KEY_ID) || critical.includes(AUTHORITY_KEY_ID)

/** Whether the uses of its key, if it names any, allow signing certificates (RFC 5280 section 6.1.4 n). */
export const maySign = ({ keyUsage }: Certificate): boolean => keyUsage === null || keyUsage.includes('keyCertSign')

// Table (rules for issuers):
// - every issuer | critical basic constraints with CA; certificate signing; a subject; within its time; path length | `PEER_ISSUER_UNFIT`
// - intermediates | if they name extended usages, all that are asked for | `PEER_ISSUER_UNFIT`
// - roots | self-issued; no extended usages; an authority key identifier only for their own key, without issuer and serial number | `PEER_ISSUER_UNFIT`
/**
 * Why a certificate may not issue at all (RFC 5280 sections 4.2 and 6.1.4), as the end of a sentence about it; null when it may: a CA that says so where it must not
 * be overlooked, that may sign certificates, that has a name, and of which nothing is left ununderstood.
 */
export function authorityProblem(certificate: Certificate): string | null {
  const { critical, nameConstraints } = certificate
  if (!certificate.isCa) return 'is not of a CA'
  if (!maySign(certificate)) return 'has a key usage that does not allow certificate signing'
  if (!critical.includes(BASIC_CONSTRAINTS)) return 'does not mark its basic constraints as critical'
  if (certificate.unknownCritical.length > 0) return 'has a critical extension that is not understood'
  if (isWronglyCritical(critical) || critical.includes(SUBJECT_ALT_NAME))
    return 'marks a key identifier or a name as critical'
  if (nameConstraints !== null && !critical.includes(NAME_CONSTRAINTS))
    return 'does not mark its name constraints as critical'
  return certificate.subject.attributes.length > 0 ? null : 'has no name'
}

export const isAuthority = (certificate: Certificate): boolean => authorityProblem(certificate) === null

/** As {@link authorityProblem}, for a root at any time: it says nothing of another issuer and does not limit what its subjects are used for. */
export function rootProblem(root: Certificate, { keyIdentifiers }: PathRules): string | null {
  const { subjectKeyId, authorityKeyId, authorityKeyIdForm } = root
  const ownId =
    authorityKeyIdForm === 'none' ||
    (authorityKeyIdForm === 'key' &&
      authorityKeyId !== null &&
      subjectKeyId !== null &&
      equalBytes(authorityKeyId, subjectKeyId))
  if (!isSelfIssued(root)) return 'was issued by another CA, so that it is no root'
  const problem = authorityProblem(root)
  if (problem !== null) return problem
  if (root.extKeyUsage !== null) return 'has an extended key usage, which a root must not have'
  if (!ownId) return 'has an authority key identifier that is not its own subject key identifier'
  return subjectKeyId !== null || keyIdentifiers === 'optional' ? null : 'has no subject key identifier'
}

export const isFitRoot = (root: Certificate, now: number, rules: PathRules): boolean =>
  isWithin(root, now) && rootProblem(root, rules) === null

/** An intermediate within its time, whose uses, if it names any, contain those that are asked for. */
export function isFitIntermediate(issuer: Certificate, now: number, rules: PathRules): boolean {
  const { purposes = [], keyIdentifiers = 'required' } = rules
  const { extKeyUsage } = issuer
  return (
    isAuthority(issuer) &&
    (extKeyUsage === null || purposes.every((purpose) => extKeyUsage.includes(purpose))) &&
    (keyIdentifiers === 'optional' || (issuer.subjectKeyId !== null && issuer.authorityKeyId !== null)) &&
    isWithin(issuer, now)
  )
}
