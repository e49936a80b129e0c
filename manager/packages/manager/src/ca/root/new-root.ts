import { ClusterError } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { parseTrustBundle, verifyTrustBundleRoots } from '@leastwise/identity/certificate/trust-bundle.ts'
import { selfSignedRoot } from '@leastwise/identity/issuing/self-signed-root.ts'
import { createNodeKey, exportPrivateKey, openSigner } from '@leastwise/identity/node/signer.ts'
import { importAuthority } from '@leastwise/membership/rotation/import-authority.ts'
import type { NewRoot, RootSigner } from '../../ports/root-signer.ts'
import { systemCrypto } from './local-issuer.ts'

export const doNothing = async (): Promise<void> => {
  await Promise.resolve()
}

/**
 * Creates a root certificate. If the root signer can create keys, the signer stores the private key. Otherwise the key
 * is stored in the log.
 */
export async function createRootCa(
  rootSigner: RootSigner | null,
  options: { readonly now: number; readonly commonName?: string },
): Promise<NewRoot> {
  const kept = (await rootSigner?.createSigner?.()) ?? null
  const signer = kept?.signer ?? createNodeKey()
  const discard = kept?.discard ?? doNothing
  try {
    const { pem } = await selfSignedRoot(signer, { ...options, ...systemCrypto })
    return { root: { certificate: pem, privateKey: kept === null ? exportPrivateKey(signer) : null }, signer, discard }
  } catch (error) {
    await discard()
    throw error
  }
}

/**
 * Validates a CA that the operator supplied, before the CA is used. The log will store the key of the CA's root or of
 * its intermediate.
 *
 * @throws IdentityError when the certificates or the key are unsuitable, with a code for each cause.
 */
export async function importSuppliedCa(
  { certificates, privateKey }: SuppliedCa & { readonly privateKey: Uint8Array },
  { now, lifetimeMs }: { readonly now: number; readonly lifetimeMs: number },
): Promise<NewRoot> {
  const chain = parseCertificateChain(pemInFile('certificate', certificates, 'the file of the CA')).map(
    ({ pem }) => pem,
  )
  const signer = openSigner(privateKey)
  const root = await importAuthority({ chain, signer, privateKey, now, lifetimeMs, verifier: systemCrypto.verifier })
  return { root, signer, discard: doNothing }
}

/**
 * Parses a PEM file that must hold exactly one root certificate. The key of this root is held outside the cluster.
 *
 * @throws ClusterError `USAGE`, with `refusal` as its message, if the file has more than one root.
 */
export async function parseSingleRoot(pem: string, now: number, refusal: string): Promise<Certificate> {
  const bundle = parseTrustBundle(pemInFile('root certificate', pem, 'the file of the root'))
  await verifyTrustBundleRoots(bundle, { verifier: systemCrypto.verifier, now })
  const [root, ...others] = bundle.roots
  if (root === undefined || others.length > 0) throw new ClusterError('USAGE', refusal)
  return root
}

/** A root, or an intermediate and its root, that the operator supplies. */
export interface SuppliedCa {
  /** The certificates, in PEM. */
  readonly certificates: string
  /**
   * The private key, as PKCS #8 DER. This is the intermediate's key if there is an intermediate, and otherwise the
   * root's key. Null if an external CA has the key.
   */
  readonly privateKey: Uint8Array<ArrayBuffer> | null
}
