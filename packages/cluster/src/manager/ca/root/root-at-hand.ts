import {
  type Authority,
  type AuthorityRoot,
  type FoundedAuthority,
  type IssuingParts,
  type LocalAuthorityOptions,
  openAuthority,
  parseCertificate,
  type Signer,
} from '@leastwise/identity'
import { openSigner, systemDigest, systemRandom, systemVerifier } from '@leastwise/identity/node'
import { ClusterError } from '../../../errors.ts'
import type { RootSigner } from '../../ports/root-signer.ts'

/** What certificates are made with on this machine. */
export const system: LocalAuthorityOptions = { random: systemRandom, verifier: systemVerifier, digest: systemDigest }

/** Whether this manager can sign with the key that issues now; an external CA signs certificates of nodes, and nothing with it. */
export const hasRootKey = ({ privateKey }: IssuingParts, rootSigner: RootSigner | null): boolean =>
  privateKey !== null || rootSigner?.signer !== undefined

/**
 * What issues now, as an authority over the key itself.
 *
 * @throws ClusterError `ROOT_KEY_OUTSIDE` if this manager has not the key, nor the token that it names.
 */
export async function rootAtHand(
  { certificate, privateKey, intermediates }: Omit<IssuingParts, 'issuerId'>,
  rootSigner: RootSigner | null,
  refusal: () => ClusterError = rootElsewhere,
): Promise<Authority> {
  let signer: Signer
  if (privateKey !== null) signer = openSigner(privateKey)
  else if (rootSigner?.signer) signer = await rootSigner.signer(certificate)
  else throw refusal()
  return await openAuthority({ certificate, signer, intermediates }, system)
}

export const rootElsewhere = (): ClusterError =>
  new ClusterError(
    'ROOT_KEY_OUTSIDE',
    'this manager does not have the key of the root; start the one that has it, which then does this by itself',
  )

/** What issues under a root: the root itself, or the intermediate that was brought along with it. */
export function partsOf({
  certificate,
  privateKey,
  intermediates = [],
}: AuthorityRoot): Omit<IssuingParts, 'issuerId'> {
  const below = intermediates.map((pem) => parseCertificate(pem))
  return { certificate: below[0] ?? parseCertificate(certificate), privateKey, intermediates: below }
}

/**
 * The authority in force, ready to sign what is no certificate of a node.
 *
 * @param instead - What the operator can do when an external CA has its key.
 * @throws ClusterError `ROOT_KEY_OUTSIDE` if an external CA has the key, another manager, or the token that is given has not.
 */
export const issuerInForce = async (
  { roots: [root] }: FoundedAuthority,
  rootSigner: RootSigner | null,
  instead: string,
): Promise<Authority> =>
  await rootAtHand(partsOf(root), rootSigner, () => {
    const why = rootSigner === null ? NOT_HERE : `the key of the root is with an external ca${instead}`
    return new ClusterError('ROOT_KEY_OUTSIDE', why)
  })

export const NOT_HERE = 'this manager does not have the key of the root; ask one that has it'
