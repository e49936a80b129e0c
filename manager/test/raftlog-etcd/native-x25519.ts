import { createPrivateKey, createPublicKey, diffieHellman, type KeyObject } from 'node:crypto'
import { createRequire } from 'node:module'
import { expect, onTestFinished } from 'vitest'

interface Nacl {
  readonly box: {
    before: (publicKey: Uint8Array, secretKey: Uint8Array) => Uint8Array
    readonly keyPair: { fromSecretKey: (secretKey: Uint8Array) => { publicKey: Uint8Array; secretKey: Uint8Array } }
  }
  readonly lowlevel: { readonly crypto_core_hsalsa20: (...arrays: readonly Uint8Array[]) => void }
}

/** The instance that the package uses. */
const nacl = createRequire(new URL('../../packages/raftlog-etcd/package.json', import.meta.url))('tweetnacl') as Nacl
const SIGMA = Buffer.from('expand 32-byte k')

const encode = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url')
const X25519 = { kty: 'OKP', crv: 'X25519' }
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex')

/** Node refuses a JWK without its public key. */
const importSecret = (secretKey: Uint8Array): KeyObject =>
  createPrivateKey({ format: 'der', type: 'pkcs8', key: Buffer.concat([PKCS8_PREFIX, secretKey]) })

const before: Nacl['box']['before'] = (publicKey, secretKey) => {
  const other = createPublicKey({ format: 'jwk', key: { ...X25519, x: encode(publicKey) } })
  const shared = diffieHellman({ privateKey: importSecret(secretKey), publicKey: other })
  const key = new Uint8Array(32)
  nacl.lowlevel.crypto_core_hsalsa20(key, new Uint8Array(16), shared, SIGMA)
  return key
}

const fromSecretKey: Nacl['box']['keyPair']['fromSecretKey'] = (secretKey) => {
  const { x = '' } = importSecret(secretKey).export({ format: 'jwk' })
  return { publicKey: new Uint8Array(Buffer.from(x, 'base64url')), secretKey: new Uint8Array(secretKey) }
}

/** Lets OpenSSL compute X25519 for TweetNaCl until the test ends. For tests that seal thousands of boxes. */
export function useNativeX25519(): void {
  const { box } = nacl
  const original = { before: box.before, fromSecretKey: box.keyPair.fromSecretKey }
  const pair = original.fromSecretKey(new Uint8Array(32).fill(7))
  expect(fromSecretKey(pair.secretKey)).toEqual(pair)
  expect(before(pair.publicKey, pair.secretKey)).toEqual(original.before(pair.publicKey, pair.secretKey))
  box.before = before
  box.keyPair.fromSecretKey = fromSecretKey
  onTestFinished(() => {
    box.before = original.before
    box.keyPair.fromSecretKey = original.fromSecretKey
  })
}
