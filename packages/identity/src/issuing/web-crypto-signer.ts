import { ANYTHING, having, type Rules, readOptions, tagOf, toBytes } from '@leastwise/base'
import { encodeEcdsaSignature, skipPublicKey } from '../certificate/algorithms.ts'
import { finish, openDer } from '../der/reader.ts'
import { IdentityError } from '../errors.ts'
import { CURVES, type KeyType, MAX_RSA_BYTES, MIN_RSA_BYTES } from '../key-types.ts'
import type { Signer } from '../ports.ts'

/** A signature algorithm in the form that Web Crypto's `sign` takes. */
export interface SubtleSigningAlgorithm {
  readonly name: 'ECDSA' | 'Ed25519' | 'RSASSA-PKCS1-v1_5'
  readonly hash?: 'SHA-256' | 'SHA-384' | 'SHA-512'
}

/** The method `sign` of a Web Crypto provider, such as the platform or a PKCS #11 token. */
export interface SubtleSigning<Key> {
  readonly sign: (algorithm: SubtleSigningAlgorithm, key: Key, data: Uint8Array<ArrayBuffer>) => Promise<ArrayBuffer>
}

/** The argument of {@link webCryptoSigner}: a Web Crypto provider and a key pair. */
export interface WebCryptoSignerParts<Key> {
  readonly subtle: SubtleSigning<Key>
  /** A private key with the usage `sign`. It should not be extractable. */
  readonly privateKey: Key
  /** The public key as DER SubjectPublicKeyInfo, as `exportKey('spki', publicKey)` returns it. */
  readonly publicKey: Uint8Array
}

const SIGNER_PARTS: Rules<WebCryptoSignerParts<unknown>> = {
  subtle: having('sign', 'crypto.subtle (for an extractable key, you may call openSigner(pair.privateKey) instead)'),
  privateKey: ANYTHING,
  publicKey: ANYTHING,
}

const ALGORITHMS: Readonly<Record<KeyType, SubtleSigningAlgorithm>> = {
  p256: { name: 'ECDSA', hash: 'SHA-256' },
  p384: { name: 'ECDSA', hash: 'SHA-384' },
  p521: { name: 'ECDSA', hash: 'SHA-512' },
  ed25519: { name: 'Ed25519' },
  rsa: { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' },
}

/**
 * Creates a {@link Signer} for a Web Crypto key, such as a non-extractable key or a key in an HSM. ECDSA signatures are
 * converted from the format of Web Crypto to DER.
 *
 * This function does not check that the private and the public key match. {@link openAuthority} checks that before
 * anything is issued.
 *
 * @returns The signer. Its `sign` rejects with {@link IdentityError} `SIGNER_FAILED` if the provider fails or returns
 *   an invalid signature. An `IdentityError` from the provider is passed on.
 * @throws {@link IdentityError} `PRIVATE_KEY_UNSUPPORTED` if the public key is not P-256, P-384, P-521, Ed25519 or RSA
 *   of 2048 to 8192 bits, or `PRIVATE_KEY_MALFORMED` if it is not a DER SubjectPublicKeyInfo.
 *
 * @example
 * ```ts
 * import { createCsr, webCryptoSigner } from 'leastwise/identity'
 *
 * const { subtle } = crypto
 * const pair = await subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, false, ['sign', 'verify'])
 * const publicKey = new Uint8Array(await subtle.exportKey('spki', pair.publicKey))
 *
 * const signer = webCryptoSigner({ subtle, privateKey: pair.privateKey, publicKey })
 * assert.deepEqual((await createCsr(signer)).publicKey, publicKey) // signed by a key that cannot be exported
 * ```
 */
export function webCryptoSigner<Key>(parts: WebCryptoSignerParts<Key>): Signer {
  const { subtle, privateKey, publicKey } = readOptions('webCryptoSigner', parts, SIGNER_PARTS)
  if (tagOf(Object(publicKey) as object) === 'CryptoKey')
    throw new TypeError(
      "publicKey must be a Uint8Array; give { subtle, privateKey, publicKey: new Uint8Array(await subtle.exportKey('spki', publicKey)) }, or call openSigner(pair.privateKey) for an extractable key",
    )
  const own = copyOf('publicKey', publicKey)
  const reader = openDer(own, { code: 'PRIVATE_KEY_MALFORMED', document: 'public key of the signer' })
  const { keyType } = skipPublicKey(reader, 'PRIVATE_KEY_UNSUPPORTED')
  finish(reader)
  return {
    keyType,
    publicKey: own,
    sign: async (data) => {
      // The caller may change its array while the provider works.
      const copy = copyOf('data', data)
      let raw: ArrayBuffer
      try {
        raw = await subtle.sign(ALGORITHMS[keyType], privateKey, copy)
      } catch (error) {
        if (error instanceof IdentityError) throw error
        throw refused('the key provider failed to sign', { cause: error })
      }
      return signatureOf(keyType, new Uint8Array(raw))
    },
  }
}

const refused = (problem: string, options?: ErrorOptions): IdentityError =>
  new IdentityError('SIGNER_FAILED', `${problem}; check that it is reachable and may use the key`, options)

/** Validates and copies bytes. Web Crypto returns its results as an `ArrayBuffer`. */
const copyOf = (name: string, bytes: Uint8Array): Uint8Array<ArrayBuffer> => new Uint8Array(toBytes(name, bytes))

const ED25519_SIGNATURE_BYTES = 64

function signatureOf(keyType: KeyType, raw: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const fits =
    keyType === 'rsa'
      ? raw.length >= MIN_RSA_BYTES && raw.length <= MAX_RSA_BYTES
      : raw.length === (keyType === 'ed25519' ? ED25519_SIGNATURE_BYTES : 2 * CURVES[keyType].size)
  if (!fits)
    throw refused(`the key provider returned ${raw.length} bytes, which is the wrong signature length for its key`)
  if (keyType === 'rsa' || keyType === 'ed25519') return raw
  const der = encodeEcdsaSignature(raw)
  if (der === null) throw refused('the key provider returned a signature of zeros')
  return der
}
