import {
  type Certificate,
  importAuthority,
  parseCertificateChain,
  parseTrustBundle,
  selfSignedRoot,
  verifyTrustBundleRoots,
} from '@leastwise/identity'
import { createNodeKey, exportPrivateKey, openSigner } from '@leastwise/identity/node'
import { ClusterError } from '../../../errors.ts'
import type { NewRoot, RootSigner } from '../../ports/root-signer.ts'
import { system } from './root-at-hand.ts'

export const nothing = async (): Promise<void> => {
  await Promise.resolve()
}

/** Makes a root. Its key stays with a root signer that makes keys, or else goes into the log. */
export async function makeRoot(
  rootSigner: RootSigner | null,
  options: { readonly now: number; readonly commonName?: string },
): Promise<NewRoot> {
  const kept = (await rootSigner?.createSigner?.()) ?? null
  const signer = kept?.signer ?? createNodeKey()
  const discard = kept?.discard ?? nothing
  try {
    const { pem } = await selfSignedRoot(signer, { ...options, ...system })
    return { root: { certificate: pem, privateKey: kept === null ? exportPrivateKey(signer) : null }, signer, discard }
  } catch (error) {
    await discard()
    throw error
  }
}

/**
 * Checks a CA that the operator brought along, before anything hangs on it. Its key, or that of an intermediate below it, goes into the log.
 *
 * @throws IdentityError when certificates or key do not fit, each with its code.
 */
export async function importOwnCa(
  { certificates, privateKey }: OwnCa & { readonly privateKey: Uint8Array },
  { now, lifetimeMs }: { readonly now: number; readonly lifetimeMs: number },
): Promise<NewRoot> {
  const chain = parseCertificateChain(certificates).map(({ pem }) => pem)
  const signer = openSigner(privateKey)
  const root = await importAuthority({ chain, signer, privateKey, now, lifetimeMs, verifier: system.verifier })
  return { root, signer, discard: nothing }
}

/**
 * The one root in a file, whose key is with somebody else.
 *
 * @throws ClusterError `USAGE` with these words if there are others.
 */
export async function soleRoot(pem: string, now: number, refusal: string): Promise<Certificate> {
  const bundle = parseTrustBundle(pem)
  await verifyTrustBundleRoots(bundle, { verifier: system.verifier, now })
  const [root, ...others] = bundle.roots
  if (root === undefined || others.length > 0) throw new ClusterError('USAGE', refusal)
  return root
}

/** A root, or an intermediate and its root, that the operator brings along. */
export interface OwnCa {
  /** PEM. */
  readonly certificates: string
  /** PKCS #8 DER, of the root, or of the intermediate if there is one; null when somebody else has it. */
  readonly privateKey: Uint8Array<ArrayBuffer> | null
}
