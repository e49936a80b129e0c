// Creates the key of a node's next certificate, with its request.

import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'

/** A key that has no certificate yet, and its certificate request. */
export interface PendingKey {
  /** The private key, as PKCS #8 in DER. */
  readonly privateKey: Uint8Array
  /** The public key, as SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array
  /** The certificate request, in PEM. */
  readonly csr: Uint8Array
}

/**
 * Creates a P-256 key and its certificate request. Store both the key and the request, because a second request for the
 * same key has a different signature.
 */
export async function createPendingKey(): Promise<PendingKey> {
  const signer = createNodeKey()
  const csr = await createCsr(signer)
  return { privateKey: exportPrivateKey(signer), publicKey: signer.publicKey, csr: new TextEncoder().encode(csr.pem) }
}
