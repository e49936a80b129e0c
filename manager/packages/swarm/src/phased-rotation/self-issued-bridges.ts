import { equalBytes, isVerified, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import {
  allWithFields,
  type Certificate,
  couldSign,
  toCertificates,
} from '@leastwise/identity/certificate/certificate.ts'
import { maySign } from '@leastwise/identity/certificate/issuer-rules.ts'
import { ROOTS, TIME } from '@leastwise/identity/certificate/option-rules.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import type { SyncSignatureVerifier } from '@leastwise/identity/ports.ts'

/** Options of {@link selfIssuedBridges}: the trusted roots, the current time and a verifier. */
export interface BridgeTrust {
  readonly roots: readonly Certificate[]
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly verifier: SyncSignatureVerifier
}

const BRIDGE_RULES: Rules<BridgeTrust> = { roots: ROOTS, now: TIME, verifier: VERIFIER }

/**
 * Returns the cross-signed roots in a chain that a trusted root has signed, but that OpenSSL and Node cannot follow.
 *
 * All roots of Docker have the same name. So its cross-signed roots have the same subject as their issuer, and they
 * have no authority key identifier. OpenSSL mistakes them for untrusted roots. If you pass such a certificate to TLS
 * together with the trusted roots, the chain verifies. This trusts nothing that a trusted root has not signed.
 * Certificates that TLS can follow by itself are left out.
 *
 * @param chain - The chain, leaf first. The leaf is never in the result.
 */
export function selfIssuedBridges(chain: readonly Certificate[], trust: BridgeTrust): readonly Certificate[] {
  const { roots: givenRoots, now, verifier } = readPureOptions('selfIssuedBridges', trust, BRIDGE_RULES)
  const roots = allWithFields(givenRoots)
  return toCertificates(chain.slice(1)).filter((certificate) => {
    const selfIssued =
      equalBytes(certificate.subject.der, certificate.issuer.der) && certificate.authorityKeyId === null
    const fit = canVouch(certificate, now) && !roots.some(({ der }) => equalBytes(der, certificate.der))
    return selfIssued && fit && roots.some((root) => canVouch(root, now) && hasSigned(root, certificate, verifier))
  })
}

const canVouch = (ca: Certificate, now: number): boolean =>
  ca.isCa && maySign(ca) && ca.unknownCritical.length === 0 && isWithin(ca, now)

const hasSigned = (root: Certificate, certificate: Certificate, verifier: SyncSignatureVerifier): boolean =>
  equalBytes(root.subject.der, certificate.issuer.der) &&
  couldSign(root, certificate) &&
  isVerified(verifier.verify(root, certificate.signatureAlgorithm, certificate.tbs, certificate.signature))
