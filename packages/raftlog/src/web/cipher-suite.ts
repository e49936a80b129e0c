import { checkBytes, concatBytes } from '@leastwise/base'
import { webDigest } from '@leastwise/base/web/digest.ts'
import { gcm } from '@noble/ciphers/aes.js'
import { hkdf } from '@noble/hashes/hkdf.js'
import { sha256 } from '@noble/hashes/sha2.js'
import type { Aead, CipherSuite } from '../ports.ts'

const KEY_BYTES = 32
const TAG_BYTES = 16
/** The polynomial of IEEE 802.3, with its bits reversed. */
const CRC_POLYNOMIAL = 0xedb88320

function aead(bytes: Uint8Array): Aead {
  checkBytes('key', bytes)
  if (bytes.length !== KEY_BYTES) throw new RangeError(`key must have ${KEY_BYTES} bytes, got ${bytes.length}`)
  const key = new Uint8Array(bytes)
  return {
    seal: (nonce, associated, plain) => {
      const sealed = gcm(key, nonce, associated).encrypt(plain)
      return { body: sealed.subarray(0, plain.length), tag: sealed.slice(plain.length) }
    },
    open: (nonce, associated, body, tag) => {
      if (tag.length !== TAG_BYTES) return null
      try {
        return new Uint8Array(gcm(key, nonce, associated).decrypt(concatBytes([body, tag])))
      } catch {
        return null
      }
    },
  }
}

function crc32(data: Uint8Array, seed = 0): number {
  let crc = ~seed
  for (const byte of data) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (CRC_POLYNOMIAL & -(crc & 1))
  }
  return ~crc >>> 0
}

/**
 * The cryptographic functions of the log and of backups, for browsers. They are implemented in JavaScript, because
 * {@link CipherSuite} is synchronous and Web Crypto is not.
 */
export const webCipherSuite: CipherSuite = {
  aead,
  hkdf: (key, salt, info, length) => new Uint8Array(hkdf(sha256, key, salt, info, length)),
  sha256: webDigest.sha256,
  crc32,
}
