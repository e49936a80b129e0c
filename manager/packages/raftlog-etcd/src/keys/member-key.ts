import { concatBytes, copyBytes } from '@leastwise/base'
import type { RandomSource } from '@leastwise/raftlog/ports.ts'
import nacl from 'tweetnacl'

/** Bytes of an X25519 key, public or secret. */
export const BOX_KEY_BYTES = 32
const NONCE_BYTES = 24
/** Bytes that wrapping adds: the sender's one-time public key, the nonce, the tag. */
export const BOX_OVERHEAD_BYTES: number = BOX_KEY_BYTES + NONCE_BYTES + 16

/**
 * A member's box key: the X25519 key pair with which it receives the log's data key. Store the secret key encrypted.
 */
export interface MemberKey {
  readonly publicKey: Uint8Array<ArrayBuffer>
  readonly secretKey: Uint8Array<ArrayBuffer>
}

/** Creates a new box key. */
export function createMemberKey(random: RandomSource): MemberKey {
  const drawn = random.bytes(BOX_KEY_BYTES)
  const key = openMemberKey(drawn)
  drawn.fill(0)
  return key
}

/**
 * Returns the box key for a stored secret key. The bytes are copied.
 *
 * @throws TypeError or RangeError if `secretKey` is not 32 bytes.
 */
export function openMemberKey(secretKey: Uint8Array): MemberKey {
  if (!(secretKey instanceof Uint8Array)) throw new TypeError('box key must be a Uint8Array')
  if (secretKey.length !== BOX_KEY_BYTES)
    throw new RangeError(`box key must have ${BOX_KEY_BYTES} bytes, got ${secretKey.length}`)
  const own = new Uint8Array(secretKey)
  return { publicKey: new Uint8Array(nacl.scalarMult.base(own)), secretKey: own }
}

interface OwnMember {
  readonly id: string
  readonly key: MemberKey
}

/** A log needs its box key for each new data key. So it keeps a copy, and wipes that when it closes. */
export const copyMember = ({ id, key }: OwnMember): OwnMember => ({
  id,
  key: { publicKey: copyBytes(key.publicKey), secretKey: copyBytes(key.secretKey) },
})

/** A box that only the holder of the secret part opens. */
export function sealTo(publicKey: Uint8Array, plain: Uint8Array, random: RandomSource): Uint8Array<ArrayBuffer> {
  const once = createMemberKey(random)
  // Of the content as well: a machine that is set back to a snapshot of its memory draws the same random bytes again.
  const drawn = concatBytes([random.bytes(NONCE_BYTES), plain])
  const nonce = nacl.hash(drawn).subarray(0, NONCE_BYTES)
  drawn.fill(0)
  const box = nacl.box(plain, nonce, publicKey, once.secretKey)
  once.secretKey.fill(0)
  return concatBytes([once.publicKey, nonce, box])
}

/** Opens what {@link sealTo} made for this key, or gives null. */
export function openSealed(key: MemberKey, sealed: Uint8Array): Uint8Array<ArrayBuffer> | null {
  if (sealed.length < BOX_OVERHEAD_BYTES) return null
  const sender = sealed.subarray(0, BOX_KEY_BYTES)
  const nonce = sealed.subarray(BOX_KEY_BYTES, BOX_KEY_BYTES + NONCE_BYTES)
  const plain = nacl.box.open(sealed.subarray(BOX_KEY_BYTES + NONCE_BYTES), nonce, sender, key.secretKey)
  if (plain === null) return null
  const copy = new Uint8Array(plain)
  plain.fill(0)
  return copy
}
