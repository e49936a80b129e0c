import nacl from 'tweetnacl'

/** The length of a secretbox nonce, in bytes. */
export const BOX_NONCE_BYTES = 24
/** The number of bytes that a secretbox adds to its content: the Poly1305 tag. */
export const BOX_OVERHEAD_BYTES = 16

/** Encrypts with NaCl secretbox (XSalsa20-Poly1305). */
export const sealBox = (plain: Uint8Array, nonce: Uint8Array, key: Uint8Array): Uint8Array<ArrayBuffer> =>
  new Uint8Array(nacl.secretbox(plain, nonce, key))

/** Decrypts a NaCl secretbox. Returns null if the key is wrong or the box is damaged. */
export function openBox(box: Uint8Array, nonce: Uint8Array, key: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const plain = nacl.secretbox.open(box, nonce, key)
  if (plain === null) return null
  const copy = new Uint8Array(plain)
  plain.fill(0)
  return copy
}

/** Returns the SHA-512 digest of `data`. */
export const hash512 = (data: Uint8Array): Uint8Array<ArrayBuffer> => nacl.hash(data) as Uint8Array<ArrayBuffer>
