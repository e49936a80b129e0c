import { createPrivateKey } from 'node:crypto'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { ClusterError } from '../../errors.ts'

/**
 * Parses the private key in a file's content, and returns it as PKCS #8 DER.
 *
 * @throws ClusterError with `code` if the file has no private key, several private keys, or a key with a passphrase.
 */
export function parsePrivateKeyFile(
  file: string | Uint8Array,
  name: string,
  code: 'OPERATOR_IDENTITY_UNFIT' | 'USAGE' = 'USAGE',
): Uint8Array<ArrayBuffer> {
  let pem: string
  try {
    pem = pemInFile('private key', file, name)
  } catch (error) {
    throw error instanceof IdentityError ? new ClusterError(code, error.message) : error
  }
  if (pem.indexOf('-----BEGIN') !== pem.lastIndexOf('-----BEGIN'))
    throw new ClusterError(code, `${name} holds several private keys; leave the one that is meant`)
  try {
    const exported = createPrivateKey(pem).export({ format: 'der', type: 'pkcs8' })
    const copy = Uint8Array.from(exported)
    exported.fill(0)
    return copy
  } catch {
    // The error has no `cause`, because the original error may contain the key.
    throw new ClusterError(code, `${name} holds a private key that is damaged; bring it again`)
  }
}

/** Converts a key from PKCS #8 DER to PEM. */
export const formatPrivateKey = (pkcs8: Uint8Array): string =>
  createPrivateKey({
    key: Buffer.from(pkcs8.buffer, pkcs8.byteOffset, pkcs8.length),
    format: 'der',
    type: 'pkcs8',
  }).export({ format: 'pem', type: 'pkcs8' })
