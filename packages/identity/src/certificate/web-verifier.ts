import { concatBytes, equalBytes } from '@leastwise/base'
import { enter, openDer } from '../der/reader.ts'
import { SEQUENCE } from '../der/tags.ts'
import { readInteger } from '../der/values.ts'
import { CURVES, type KeyType, type SignatureAlgorithm } from '../key-types.ts'
import type { SignatureVerifier } from '../ports.ts'
import { canSign, encodeEcdsaSignature } from './algorithms.ts'

// A verification has no effect and is deterministic, so pure code may use this part of Web Crypto.
declare const crypto: {
  readonly subtle: {
    readonly importKey: (...given: readonly unknown[]) => Promise<unknown>
    readonly verify: (...given: readonly unknown[]) => Promise<boolean>
  }
}

export const KEY_ALGORITHMS = {
  p256: { name: 'ECDSA', namedCurve: 'P-256' },
  p384: { name: 'ECDSA', namedCurve: 'P-384' },
  p521: { name: 'ECDSA', namedCurve: 'P-521' },
  ed25519: { name: 'Ed25519' },
  rsa: { name: 'RSASSA-PKCS1-v1_5' },
} as const

/** Converts an ECDSA signature from DER to r and s of a fixed size. Throws for any other encoding. */
function toRawSignature(der: Uint8Array, scalarBytes: number): Uint8Array<ArrayBuffer> {
  const reader = enter(openDer(new Uint8Array(der), { code: 'SIGNER_FAILED', document: 'signature' }), SEQUENCE)
  const raw = concatBytes(
    [readInteger(reader), readInteger(reader)].map((scalar) =>
      concatBytes([new Uint8Array(scalarBytes), scalar]).subarray(-scalarBytes),
    ),
  )
  // Encoding the result again detects negative numbers, numbers that are too long, and trailing bytes.
  if (!equalBytes(encodeEcdsaSignature(raw) ?? new Uint8Array(), der))
    throw new RangeError('the signature is not in DER')
  return raw
}

const withHash = (keyType: KeyType, algorithm: SignatureAlgorithm) => ({
  ...KEY_ALGORITHMS[keyType],
  ...(keyType === 'ed25519' ? {} : { hash: `SHA-${algorithm.slice(-3)}` }),
})

/** Verifies signatures with Web Crypto. If the browser does not support a key type, the result is `false`. */
export const webVerifier: SignatureVerifier = {
  verify: async ({ keyType, publicKey }, algorithm, data, signature) => {
    // Outside a secure context, `crypto.subtle` is missing. This line then throws, instead of reporting a wrong
    // signature.
    const verify = crypto.subtle.verify.bind(crypto.subtle)
    if (!canSign(keyType, algorithm)) return false
    try {
      const parameters = withHash(keyType, algorithm)
      const raw =
        keyType === 'rsa' || keyType === 'ed25519'
          ? concatBytes([signature])
          : toRawSignature(signature, CURVES[keyType].size)
      const signed = concatBytes([data])
      const key = await crypto.subtle.importKey('spki', concatBytes([publicKey]), parameters, false, ['verify'])
      return await verify(parameters, key, raw, signed)
    } catch {
      return false
    }
  },
}
