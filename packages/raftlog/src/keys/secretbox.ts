// NaCl's secretbox, which is XSalsa20-Poly1305, and its hash, which is SHA-512.

import nacl from 'tweetnacl'

export const BOX_NONCE_BYTES = 24
/** The Poly1305 tag. */
export const BOX_OVERHEAD_BYTES = 16

export const sealBox = (plain: Uint8Array, nonce: Uint8Array, key: Uint8Array): Uint8Array<ArrayBuffer> =>
  new Uint8Array(nacl.secretbox(plain, nonce, key))

/** Returns null if the key is wrong or the box is damaged. */
export function openBox(box: Uint8Array, nonce: Uint8Array, key: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const plain = nacl.secretbox.open(box, nonce, key)
  if (plain === null) return null
  const copy = new Uint8Array(plain)
  plain.fill(0)
  return copy
}

export const hash512 = (data: Uint8Array): Uint8Array<ArrayBuffer> => nacl.hash(data) as Uint8Array<ArrayBuffer>
