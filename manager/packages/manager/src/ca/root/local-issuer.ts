import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { ClusterError } from '@leastwise/contract'
import type { LocalAuthorityOptions } from '@leastwise/external/ca/signing-authority.ts'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { type Authority, openAuthority } from '@leastwise/identity/issuing/authority.ts'
import { openSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import type { IssuingParts } from '@leastwise/membership/rotation/bundles.ts'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { AuthorityRoot } from '@leastwise/membership/rotation/rotation-state.ts'
import type { RootSigner } from '../../ports/root-signer.ts'

/** The system's random generator, signature verifier and digest function, for creating certificates. */
export const systemCrypto: LocalAuthorityOptions = {
  random: systemRandom,
  verifier: systemVerifier,
  digest: systemDigest,
}

/**
 * Whether this manager can sign with the current issuing key. An external CA does not count, because an external CA
 * signs only the certificates of nodes.
 */
export const canSignWithIssuingKey = ({ privateKey }: IssuingParts, rootSigner: RootSigner | null): boolean =>
  privateKey !== null || rootSigner?.signer !== undefined

/**
 * Opens the current issuer as an authority that signs directly with its key.
 *
 * @throws ClusterError `ROOT_KEY_OUTSIDE` if neither this manager nor its hardware token has the key.
 */
export async function openLocalIssuer(
  { certificate, privateKey, intermediates }: Omit<IssuingParts, 'issuerId'>,
  rootSigner: RootSigner | null,
  refusal: () => ClusterError = rootKeyUnavailableError,
): Promise<Authority> {
  let signer: Signer
  if (privateKey !== null) signer = openSigner(privateKey)
  else if (rootSigner?.signer) signer = await rootSigner.signer(certificate)
  else throw refusal()
  return await openAuthority({ certificate, signer, intermediates }, systemCrypto)
}

export const rootKeyUnavailableError = (): ClusterError =>
  new ClusterError(
    'ROOT_KEY_OUTSIDE',
    'this manager does not have the key of the root; start the one that has it, which then does this by itself',
  )

/**
 * Returns the CA that issues certificates for a root. This is the root itself, or the intermediate that was imported
 * with the root.
 */
export function issuingAuthorityPartsOf({
  certificate,
  privateKey,
  intermediates = [],
}: AuthorityRoot): Omit<IssuingParts, 'issuerId'> {
  const below = intermediates.map((pem) => parseCertificate(pem))
  return { certificate: below[0] ?? parseCertificate(certificate), privateKey, intermediates: below }
}

/**
 * Opens the current authority, to sign data other than node certificates.
 *
 * @param instead - Advice for the operator. It is appended to the error message if an external CA has the key.
 * @throws ClusterError `ROOT_KEY_OUTSIDE` if an external CA or another manager has the key, or if the configured
 * hardware token does not have it.
 */
export const openCurrentIssuer = async (
  { roots: [root] }: FoundedAuthority,
  rootSigner: RootSigner | null,
  instead: string,
): Promise<Authority> =>
  await openLocalIssuer(issuingAuthorityPartsOf(root), rootSigner, () => {
    const why = rootSigner === null ? ROOT_KEY_MISSING_MESSAGE : `the key of the root is with an external ca${instead}`
    return new ClusterError('ROOT_KEY_OUTSIDE', why)
  })

export const ROOT_KEY_MISSING_MESSAGE = 'this manager does not have the key of the root; ask one that has it'
