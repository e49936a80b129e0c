// Verifies cosign's signatures of a container image, in both of its formats.

import { constants, type KeyObject, verify } from 'node:crypto'
import { ed25519ph } from '@noble/curves/ed25519.js'
import { bundleFromJSON } from '@sigstore/bundle'
import { toSignedEntity } from '@sigstore/verify'
import { isObject, listIn, objectIn, textIn } from '../../json/fields.ts'
import { readObject } from '../../json/read-json.ts'

/**
 * The predicate type of cosign's image signatures. The same key may also sign attestations, such as SBOMs or test
 * results, and those do not approve an image.
 */
export const BUNDLE_SIGNATURE = 'https://sigstore.dev/cosign/sign/v1'
const STATEMENT = 'application/vnd.in-toto+json'

/** The hash that cosign 3 takes for a curve. Earlier releases take SHA-256 for all of them. */
const CURVE_HASHES: Readonly<Record<string, readonly string[]>> = { secp384r1: ['sha384'], secp521r1: ['sha512'] }

const KEY_BYTES = 32
const SIGNATURE_BYTES = 64

/**
 * Verifies Ed25519ph (RFC 8032 section 5.1) without a context. Cosign 3 writes such signatures, and Node lacks them.
 */
export function verifyEd25519ph(data: Uint8Array, key: KeyObject, signature: Uint8Array): boolean {
  // The raw key is the end of its DER form.
  const publicKey = key.export({ format: 'der', type: 'spki' }).subarray(-KEY_BYTES)
  // `zip215: false` selects the stricter rules of RFC 8032.
  return signature.length === SIGNATURE_BYTES && ed25519ph.verify(signature, data, publicKey, { zip215: false })
}

/**
 * A signature does not name its algorithm. So this tries each one that cosign and its key services use with the key.
 */
function isSignedWith(key: KeyObject, data: Uint8Array, signature: Uint8Array): boolean {
  if (key.asymmetricKeyType === 'ed25519')
    return verify(null, data, key, signature) || verifyEd25519ph(data, key, signature)
  if (key.asymmetricKeyType === 'rsa')
    return ['sha256', 'sha384', 'sha512'].some((hash) =>
      [constants.RSA_PKCS1_PADDING, constants.RSA_PKCS1_PSS_PADDING].some((padding) =>
        verify(hash, data, { key, padding }, signature),
      ),
    )
  const hashes = [...(CURVE_HASHES[key.asymmetricKeyDetails?.namedCurve ?? ''] ?? []), 'sha256']
  return hashes.some((hash) => verify(hash, data, key, signature))
}

/** Whether `key` has signed the image `digest` in cosign's first format: a JSON payload with a separate signature. */
export function isSignedText(text: Uint8Array, signature: string, digest: string, key: KeyObject): boolean {
  const critical = objectIn(readObject(text).members, 'critical')
  return (
    textIn(critical, 'type') === 'cosign container image signature' &&
    textIn(objectIn(critical, 'image'), 'docker-manifest-digest') === digest &&
    isSignedWith(key, text, Buffer.from(signature, 'base64'))
  )
}

/** Whether `key` has signed the image `digest` in a Sigstore bundle, the format of newer releases of cosign. */
export function isSignedBundle(text: Uint8Array, digest: string, key: KeyObject): boolean {
  const bundle = bundleFromJSON(JSON.parse(Buffer.from(text).toString()))
  // Cosign signs an image with an in-toto statement, whose subject is the digest. DSSE is the envelope around it.
  if (bundle.content.$case !== 'dsseEnvelope') return false
  const { payload, payloadType } = bundle.content.dsseEnvelope
  // A DSSE envelope signs the type and the payload, each after its length.
  const signed = Buffer.concat([Buffer.from(`DSSEv1 ${STATEMENT.length} ${STATEMENT} ${payload.length} `), payload])
  if (payloadType !== STATEMENT || !isSignedWith(key, signed, toSignedEntity(bundle).signature.signature)) return false
  const { members } = readObject(payload)
  return (
    textIn(members, 'predicateType') === BUNDLE_SIGNATURE &&
    listIn(members, 'subject').some(
      (subject) => isObject(subject) && `sha256:${textIn(objectIn(subject, 'digest'), 'sha256')}` === digest,
    )
  )
}
