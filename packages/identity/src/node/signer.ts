// Private keys and signatures with `node:crypto`: this file creates, imports and exports keys, and verifies signatures.

import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type JsonWebKeyInput,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto'
import { checkOneOf, copyBytes } from '@leastwise/base'
import { canSign, signatureAlgorithmOf } from '../certificate/algorithms.ts'
import { IdentityError } from '../errors.ts'
import { CURVES, type KeyType, MIN_RSA_BYTES, type NodeKeyType, type SignatureAlgorithm } from '../key-types.ts'
import type { Signer, SyncSignatureVerifier, VerificationKey } from '../ports.ts'
import { encodePublicJwk, importPoint, importPublicKey, publicKeyInput } from './public-key.ts'

/** A {@link Signer} whose key is in this process, so that it signs synchronously. */
export interface LocalSigner extends Signer {
  readonly sign: (data: Uint8Array) => Uint8Array<ArrayBuffer>
}

const KEY_TYPES: ReadonlyMap<string, KeyType> = new Map([
  ['prime256v1', 'p256'],
  ['secp384r1', 'p384'],
  ['secp521r1', 'p521'],
])
const HASHES: Readonly<Record<SignatureAlgorithm, string | null>> = {
  'ecdsa-sha256': 'sha256',
  'ecdsa-sha384': 'sha384',
  'ecdsa-sha512': 'sha512',
  ed25519: null,
  'rsa-sha256': 'sha256',
  'rsa-sha384': 'sha384',
  'rsa-sha512': 'sha512',
}

const privateKeys = new WeakMap<Signer, KeyObject>()

/**
 * Generates a new private key for a node. The default is P-256, as in Docker.
 *
 * @example
 * ```ts
 * import { createCsr } from 'leastwise/identity'
 * import { createNodeKey } from 'leastwise/identity/node'
 *
 * const key = createNodeKey('ed25519')
 * assert.equal((await createCsr(key)).keyType, 'ed25519')
 * ```
 */
export function createNodeKey(keyType: NodeKeyType = 'p256'): LocalSigner {
  if (!['p256', 'p384', 'ed25519'].includes(keyType))
    throw new TypeError("keyType must be 'p256', 'p384' or 'ed25519'; for an existing key, call openSigner")
  const { privateKey, publicKey } =
    keyType === 'ed25519'
      ? generateKeyPairSync('ed25519')
      : generateKeyPairSync('ec', { namedCurve: CURVES[keyType].namedCurve })
  return signerOf(privateKey, encodePublicJwk(publicKey.export({ format: 'jwk' }), keyType), keyType)
}

/** Accepts only PKCS #8 DER, so that a caller may store the bytes. `given-key.ts` has the public function. */
export const openSigner = (pkcs8: Uint8Array): LocalSigner => signerOfKey(openPrivateKey(pkcs8))

/** Imports a private key from PKCS #8 DER, for APIs that take no {@link Signer}. */
export function openPrivateKey(pkcs8: Uint8Array): KeyObject {
  try {
    // A `Uint8Array` is passed as it is, because a copy of the key would stay in Node's shared pool of buffers.
    const key = pkcs8 instanceof Uint8Array ? (pkcs8 as Buffer) : Buffer.from(pkcs8)
    return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
  } catch {
    // The error has no cause, because the original error may reveal something about the key.
    throw new IdentityError(
      'PRIVATE_KEY_MALFORMED',
      'private key is not PKCS #8 DER without a password; restore it or make a new one',
    )
  }
}

/** Creates a signer from a private `KeyObject`, such as one from another thread. */
export function signerOfKey(key: KeyObject): LocalSigner {
  const publicKey = createPublicKey(key).export({ format: 'der', type: 'spki' })
  return signerOf(key, new Uint8Array(publicKey), keyTypeOf(key))
}

/** Returns `null` for a signer that this module has not created, such as one in an HSM. */
export const keyOfSigner = (signer: Signer): KeyObject | null => privateKeys.get(signer) ?? null

function keyTypeOf(key: KeyObject): KeyType {
  const details = key.asymmetricKeyDetails
  const keyType = key.asymmetricKeyType === 'ec' ? KEY_TYPES.get(details?.namedCurve ?? '') : key.asymmetricKeyType
  const accepted = keyType === 'p256' || keyType === 'p384' || keyType === 'p521' || keyType === 'ed25519'
  if (accepted) return keyType
  if (keyType === 'rsa' && (details?.modulusLength ?? 0) >= 8 * MIN_RSA_BYTES) return keyType
  throw new IdentityError(
    'PRIVATE_KEY_UNSUPPORTED',
    'private key is of a kind that is not accepted; use P-256, P-384, Ed25519, or for an authority also P-521 or RSA of 2048 bits and more',
  )
}

function signerOf(key: KeyObject, publicKey: Uint8Array<ArrayBuffer>, keyType: KeyType): LocalSigner {
  const hash = HASHES[signatureAlgorithmOf(keyType)]
  const signer: LocalSigner = {
    keyType,
    publicKey,
    sign: (data) => {
      const { buffer, byteOffset, length } = sign(hash, data, key)
      return new Uint8Array(buffer, byteOffset, length)
    },
  }
  privateKeys.set(signer, key)
  return signer
}

/**
 * Exports the private key of a signer as unencrypted PKCS #8. The default is DER, which you can wipe after use.
 *
 * @throws TypeError if the signer was not made by {@link createNodeKey} or {@link openSigner}.
 *
 * @example
 * ```ts
 * import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
 *
 * assert.match(exportPrivateKey(createNodeKey(), 'pem'), /^-----BEGIN PRIVATE KEY-----/)
 * ```
 */
export function exportPrivateKey(signer: Signer, format?: 'der'): Uint8Array<ArrayBuffer>
/** Exports the key in PEM, for a key file or for `node:tls`. */
export function exportPrivateKey(signer: Signer, format: 'pem'): string
export function exportPrivateKey(signer: Signer, ...rest: readonly unknown[]): string | Uint8Array<ArrayBuffer> {
  const key = privateKeys.get(signer)
  if (key === undefined) throw new TypeError('signer was not made by createNodeKey or openSigner')
  // `signers.map(exportPrivateKey)` passes an index, and `mapValues` of lodash passes a name and the collection. Such
  // arguments are no format, so these calls get the default.
  const format = rest.length > 1 || typeof rest[0] === 'number' ? 'der' : (rest[0] ?? 'der')
  checkOneOf('format', format, ['der', 'pem'])
  if (format === 'pem') return key.export({ format, type: 'pkcs8' })
  const exported = key.export({ format: 'der', type: 'pkcs8' })
  const copy = new Uint8Array(exported)
  exported.fill(0)
  return copy
}

// A cache of imported public keys. An import costs as much as a verification, and the same few roots verify every peer.
// But the key of a CSR is used only once, and caching it would cost more in garbage collection than it saves. So a key
// is cached from its second use on.
const importedKeys = new WeakMap<Uint8Array, { readonly bytes: Uint8Array; readonly key: KeyObject }>()
const RECENT_KEY_COUNT = 16
const recentKeys: (Uint8Array | null)[] = new Array<Uint8Array | null>(RECENT_KEY_COUNT).fill(null)
let nextRecentSlot = 0

function cachedKeyOf(key: VerificationKey): KeyObject | JsonWebKeyInput {
  const cachedKey = importedKeys.get(key.publicKey)
  // An application may fill one buffer with several keys in turn.
  if (cachedKey !== undefined && Buffer.compare(cachedKey.bytes, key.publicKey) === 0) return cachedKey.key
  // At its first use, a key is only noted in a ring of the last few keys.
  if (!recentKeys.includes(key.publicKey)) {
    recentKeys[nextRecentSlot] = key.publicKey
    nextRecentSlot = (nextRecentSlot + 1) % RECENT_KEY_COUNT
    return publicKeyInput(key)
  }
  const importedKey = importPublicKey(key)
  importedKeys.set(key.publicKey, { bytes: copyBytes(key.publicKey), key: importedKey })
  return importedKey
}

const keyForOneUse = (key: VerificationKey): Promise<KeyObject> | KeyObject | JsonWebKeyInput =>
  key.keyType === 'rsa' || key.keyType === 'ed25519' ? publicKeyInput(key) : importPoint(key.keyType, key.publicKey)

/** A synchronous signature verifier that uses `node:crypto`. */
export const systemVerifier: SyncSignatureVerifier = {
  verify: (key, algorithm, data, signature) => {
    // Without this check, Node would verify with its default hash if the key is for ECDSA and the algorithm is Ed25519.
    if (!canSign(key.keyType, algorithm)) return false
    try {
      return verify(HASHES[algorithm], data, cachedKeyOf(key), signature)
    } catch {
      // The key is invalid, for example a point that is not on its curve. Such a key has no valid signatures.
      return false
    }
  },
  verifyOnce: async (key, algorithm, data, signature) => {
    if (!canSign(key.keyType, algorithm)) return false
    try {
      // The caller may reuse its buffers during the `await`.
      const signed = copyBytes(data)
      const proof = copyBytes(signature)
      return verify(HASHES[algorithm], signed, await keyForOneUse(key), proof)
    } catch {
      return false
    }
  },
}
