import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { hashTokenSecret } from '@leastwise/tokens/token-hash.ts'
import { TokenSecret } from 'leastwise/tokens'
import { expect, it } from 'vitest'
import { hashPublicKey } from '../../../packages/tokens/src/token-hash.ts'
import { fromHex, tokenHashVectors } from './vectors.ts'

it.each(tokenHashVectors)('the hash of secret $secretHex is $hash', ({ secretHex, hash }) => {
  expect(hashTokenSecret(new TokenSecret(fromHex(secretHex)), systemDigest)).toBe(hash)
})

it('hashTokenSecret wipes the buffer that it passes to the digest port', () => {
  const seen: Uint8Array[] = []
  hashTokenSecret(new TokenSecret(new Uint8Array(16).fill(0xab)), {
    sha256: (data) => {
      seen.push(data)
      return systemDigest.sha256(data)
    },
  })
  expect(seen.map((data) => data.every((byte) => byte === 0))).toEqual([true])
})

it('a wiped secret cannot be hashed', () => {
  const secret = new TokenSecret(new Uint8Array(16))
  secret[Symbol.dispose]()
  expect(() => hashTokenSecret(secret, systemDigest)).toThrow(TypeError)
})

it('hashPublicKey returns the SHA-256 of the key', () => {
  expect(hashPublicKey(new TextEncoder().encode('abc'), systemDigest)).toBe(
    'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad',
  )
})
