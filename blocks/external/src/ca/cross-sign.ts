import { BYTES, equalBytes, numberRule, optional, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import { type Certificate, toCertificate, withFields } from '@leastwise/identity/certificate/certificate.ts'
import {
  AUTHORITY_KEY_ID,
  BASIC_CONSTRAINTS,
  KEY_USAGE,
  SUBJECT_KEY_ID,
} from '@leastwise/identity/certificate/extensions.ts'
import { maySign } from '@leastwise/identity/certificate/issuer-rules.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import { implicit } from '@leastwise/identity/der/tags.ts'
import { encodeElement, encodeOctets, encodeSequence, encodeUnsigned, TRUE } from '@leastwise/identity/der/writer.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { CERTIFICATE, MILLISECONDS, SIGNER } from '@leastwise/identity/helpers/rules.ts'
import {
  CA_KEY_USAGE,
  encodeCritical,
  encodeExtension,
  serialFrom,
  signCertificate,
} from '@leastwise/identity/issuing/new-certificate.ts'
import type { SignatureVerifier, Signer } from '@leastwise/identity/ports.ts'
import { mayVouchForRoots, validTimeOf } from '@leastwise/membership/rotation/check-target.ts'
import { verifyCrossSigned } from './verify-cross-signed.ts'

/** Options of {@link crossSignRoot}. */
export interface CrossSignOptions {
  /** The self-signed certificate of the new root. */
  readonly root: Certificate
  /** The current root. `signer` must have its key. */
  readonly issuer: Certificate
  readonly signer: Signer
  /** 20 cryptographically strong random bytes, from which the serial number is made. */
  readonly serial: Uint8Array
  /** The current time in epoch milliseconds. */
  readonly now: number
  /**
   * The lifetime from `now` in milliseconds. The default is {@link CROSS_SIGNED_LIFETIME_MS}. It is shortened if either
   * root expires earlier.
   */
  readonly lifetimeMs?: number
  readonly verifier: SignatureVerifier
}

const CROSS_SIGN_OPTIONS: Rules<CrossSignOptions> = {
  root: CERTIFICATE,
  issuer: CERTIFICATE,
  signer: SIGNER,
  serial: BYTES,
  now: numberRule('a number of milliseconds since 1970', (now) => Number.isFinite(now)),
  lifetimeMs: optional(MILLISECONDS),
  verifier: VERIFIER,
}

/**
 * The default lifetime of a cross-signed root: 400 days. That exceeds four default lifetimes of a node certificate, so
 * it covers a rotation and nodes that were offline. It is far shorter than a root's lifetime, because after an aborted
 * rotation the new key can issue trusted certificates for this long.
 */
export const CROSS_SIGNED_LIFETIME_MS: number = 400 * 24 * 60 * 60 * 1000

const HOUR_MS = 3_600_000

/**
 * Cross-signs a new root: it issues a certificate with the new root's name and key, signed by the current root. During
 * a rotation, nodes present it after their own certificate, so that peers that trust only the old root can verify them.
 *
 * The new root needs a different name and key, and the result has an authority key identifier. Go, OpenSSL and Node all
 * verify chains of this form in the same way.
 *
 * @returns The certificate, verified by {@link verifyCrossSigned}.
 * @throws {@link IdentityError} `AUTHORITY_UNFIT` if a root cannot sign or has no key identifier, if both roots have
 *   the same name or key, or if the current root allows no CA below it. `AUTHORITY_KEY_MISMATCH` if the signer does not
 *   have the issuer's key. Also the `ISSUED_…` codes of {@link verifyCrossSigned}.
 * @throws RangeError if `serial` does not have 20 bytes.
 * @see RFC 5280 sections 4.2.1.1 and 4.2.1.2
 */
export async function crossSignRoot(options: CrossSignOptions): Promise<Certificate> {
  const checked = readPureOptions('crossSignRoot', options, CROSS_SIGN_OPTIONS)
  const { signer, now, verifier, lifetimeMs = CROSS_SIGNED_LIFETIME_MS } = checked
  const root = toCertificate(checked.root)
  const issuer = withFields(checked.issuer)
  const serial = serialFrom(checked.serial)
  const apart = !equalBytes(root.subject.der, issuer.subject.der) && !equalBytes(root.publicKey, issuer.publicKey)
  if (!mayVouchForRoots(issuer)) {
    throw new IdentityError(
      'AUTHORITY_UNFIT',
      'the current root has path length 0 or name constraints, so it cannot cross-sign; bootstrap a new CA',
    )
  }
  if (!canIssue(root) || !canIssue(issuer) || !apart || root.subjectKeyId === null || issuer.subjectKeyId === null) {
    throw new IdentityError(
      'AUTHORITY_UNFIT',
      apart
        ? 'a root may not sign certificates, or has no key identifier; use CA certificates that follow RFC 5280'
        : 'both roots have the same subject or key; create a root with a different subject and key',
    )
  }
  if (!equalBytes(signer.publicKey, issuer.publicKey)) {
    throw new IdentityError(
      'AUTHORITY_KEY_MISMATCH',
      'private key does not belong to the current root; use the matching key and certificate',
    )
  }
  if (!isWithin(root, now))
    throw new IdentityError(
      'ISSUED_LIFETIME_MISMATCH',
      'the new root is not valid now; check its notBefore and notAfter against the clock',
    )
  const notAfter = Math.min(root.notAfter, issuer.notAfter, now + lifetimeMs)
  const notBefore = Math.min(Math.max(root.notBefore, issuer.notBefore, now - HOUR_MS), notAfter - HOUR_MS)
  const constraints = [TRUE, ...(root.pathLength === null ? [] : [encodeUnsigned(Uint8Array.of(root.pathLength))])]
  const signed = await signCertificate(
    {
      serial,
      issuer: issuer.subject.der,
      notBefore,
      notAfter,
      subject: root.subject.der,
      publicKey: root.publicKey,
      extensions: [
        encodeCritical(KEY_USAGE, CA_KEY_USAGE),
        encodeCritical(BASIC_CONSTRAINTS, encodeSequence(...constraints)),
        encodeExtension(SUBJECT_KEY_ID, encodeOctets(root.subjectKeyId)),
        encodeExtension(AUTHORITY_KEY_ID, encodeSequence(encodeElement(implicit(0), issuer.subjectKeyId))),
      ],
    },
    signer,
  )
  return await verifyCrossSigned(signed, { root, roots: [issuer], now: validTimeOf(issuer, now), verifier })
}

const canIssue = (ca: Certificate): boolean => ca.isCa && maySign(ca) && ca.unknownCritical.length === 0
