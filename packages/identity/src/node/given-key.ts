// Reads a private key in each form that an application may have: PEM, DER, a `KeyObject` or a `CryptoKey`.

import { createPrivateKey, KeyObject, type webcrypto } from 'node:crypto'
import { types } from 'node:util'
import { isBytes } from '@leastwise/base'
import { readPem } from '../certificate/pem-file.ts'
import { IdentityError } from '../errors.ts'
import { keyOfSigner, type LocalSigner, openPrivateKey, signerOfKey } from './signer.ts'

/** A private key without a passphrase. A file may have PKCS #8, SEC1 or PKCS #1, in PEM or DER. */
export type GivenKey = string | Uint8Array | ArrayBuffer | KeyObject | webcrypto.CryptoKey | LocalSigner

function keyOfFile(file: string | Uint8Array, name: string): KeyObject {
  const pem = readPem('private key', file, name)
  try {
    return createPrivateKey(pem)
  } catch {
    // The error has no cause, because the original error may quote the key.
    throw new IdentityError('PRIVATE_KEY_MALFORMED', `${name} holds a damaged private key; copy the file again`)
  }
}

export function readKey(given: GivenKey, name = 'key'): KeyObject {
  if (types.isArrayBuffer(given)) return readKey(new Uint8Array(given), name)
  if (typeof given === 'string') return keyOfFile(given, name)
  const key = types.isCryptoKey(given) && given.extractable ? KeyObject.from(given) : given
  if (types.isKeyObject(key) && key.type === 'private') return key
  try {
    // The key is now one of our signers, bytes, or invalid. Bytes are tried as PKCS #8 DER first, so that a stored key
    // never becomes a string, which cannot be wiped. The `catch` reads the other forms of a file.
    return keyOfSigner(key as LocalSigner) ?? openPrivateKey(key as Uint8Array)
  } catch {
    if (isBytes(key)) return keyOfFile(key, name)
    throw new IdentityError(
      'PRIVATE_KEY_MALFORMED',
      'privateKey' in Object(key)
        ? `${name} is a key pair; give its private key, as in openSigner(pair.privateKey)`
        : `${name} is not PEM, DER, or a private key that Node can export; for any other CryptoKey, use webCryptoSigner({ subtle, privateKey, publicKey: new Uint8Array(await subtle.exportKey('spki', publicKey)) })`,
    )
  }
}

/**
 * Creates a signer from the content of a key file, a `KeyObject`, or an extractable `CryptoKey` of Node.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED` if it is no private key or has a passphrase,
 *   `PRIVATE_KEY_UNSUPPORTED` if its type or size is not accepted.
 *
 * @example
 * ```ts
 * import { createNodeKey, exportPrivateKey, openSigner } from 'leastwise/identity/node'
 *
 * const file = exportPrivateKey(createNodeKey('ed25519'), 'pem') // or readFileSync('ca.key')
 * assert.equal(openSigner(file).keyType, 'ed25519')
 * ```
 */
export function openSigner(key: GivenKey): LocalSigner {
  return signerOfKey(readKey(key))
}
