import { ClusterError } from '@leastwise/contract'
import { localAuthority, type SigningAuthority } from '@leastwise/external/ca/signing-authority.ts'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { type Authority, openAuthority } from '@leastwise/identity/issuing/authority.ts'
import { longestLifetimeMs } from '@leastwise/identity/issuing/issue-node.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import type { IssuingParts } from '@leastwise/membership/rotation/bundles.ts'
import { decodePlainData, encodePlainData, readTypedFields } from '../../state/log/plain-data.ts'
import { systemCrypto } from '../root/local-issuer.ts'

/**
 * A private key (PKCS #8 DER) that is used only to issue certificates, with the pending certificate request for that
 * key.
 */
export interface KeyWithCsr {
  readonly privateKey: Uint8Array
  readonly csr: string
}
export interface KeyWithCertificate {
  readonly privateKey: Uint8Array
  /** The intermediate's certificate, in PEM. */
  readonly certificate: string
}

/** The keys and certificate of a manager's own intermediate CA. They are stored encrypted in the key file. */
export interface StoredIssuer {
  readonly current: KeyWithCertificate | null
  readonly pending: KeyWithCsr | null
  /** Serial number of the intermediate that must be replaced and revoked because its key was exposed, or null. */
  readonly exposed: string | null
}

/** The name under which the key file stores the encrypted issuer data. */
export const ISSUER_ENTRY_NAME = 'issuer'

export const NO_ISSUER: StoredIssuer = { current: null, pending: null, exposed: null }

export const encodeIssuer = ({ current, pending, exposed }: StoredIssuer): Uint8Array =>
  encodePlainData({
    current: current === null ? null : { ...current },
    pending: pending === null ? null : { ...pending },
    exposed,
  })

/** @throws ClusterError `JOURNAL_UNREADABLE` */
export function decodeIssuer(bytes: Uint8Array | null): StoredIssuer {
  if (bytes === null) return NO_ISSUER
  const kept = Object(decodePlainData(bytes)) as Readonly<Record<keyof StoredIssuer, unknown>>
  const current = readTypedFields(kept.current, { privateKey: 'bytes', certificate: 'string' })
  const pending = readTypedFields(kept.pending, { privateKey: 'bytes', csr: 'string' })
  if ((current === null && kept.current !== null) || (pending === null && kept.pending !== null))
    throw new ClusterError(
      'JOURNAL_UNREADABLE',
      'the key file does not say what this manager issues from; restore it from a backup',
    )
  return { current, pending, exposed: typeof kept.exposed === 'string' ? kept.exposed : null }
}

/**
 * Opens the manager's intermediate CA from its key and certificate, below the cluster's current issuer.
 *
 * @throws IdentityError `AUTHORITY_KEY_MISMATCH` or `AUTHORITY_CHAIN_INVALID` if the key, the certificate and the
 * issuer do not match.
 */
export async function openIntermediate(
  { privateKey, certificate: pem }: KeyWithCertificate,
  { certificate: root, intermediates }: IssuingParts,
): Promise<Authority> {
  const parts = { certificate: parseCertificate(pem), signer: openSigner(privateKey) }
  // This first call only verifies that the root itself has signed the intermediate. The check does not depend on the
  // chain that is sent with leaf certificates.
  await openAuthority({ ...parts, intermediates: [parts.certificate, root] }, systemCrypto)
  return await openAuthority({ ...parts, intermediates: [parts.certificate, ...intermediates] }, systemCrypto)
}

/**
 * Returns an authority that signs with the intermediate. The authority shortens lifetimes, so that no certificate
 * expires after the intermediate.
 */
export function toSigningAuthority(authority: Authority): SigningAuthority {
  const local = localAuthority(authority, systemCrypto)
  return {
    intermediates: local.intermediates,
    issue: async (csr, grant, options) => {
      const lifetimeMs = Math.min(grant.lifetimeMs, longestLifetimeMs(authority, options.now))
      return await local.issue(csr, { ...grant, lifetimeMs }, options)
    },
  }
}

const areBytesEqual = (a: Uint8Array | null, b: Uint8Array | null): boolean =>
  a !== null && b !== null && Buffer.compare(a, b) === 0

/** Whether `lower` names `upper` as its issuer. The signature is verified later, when the intermediate is opened. */
export const namesCertificateAsIssuer = (lower: Certificate, upper: Certificate): boolean =>
  areBytesEqual(lower.issuer.der, upper.subject.der) && areBytesEqual(lower.authorityKeyId, upper.subjectKeyId)
