// A key wrapper encrypts data keys (DEKs) under one key encryption key (KEK). Here that KEK is an unlock key.

import { concatBytes, formatHex, isBytes, ownWrapper, wrongArgument } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import type { KeyWrapper, RandomSource } from '../ports.ts'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, hash512, openBox, sealBox } from './secretbox.ts'

/** Docker Swarm's `SWMKEY-1-…` keys have the same length. */
export const UNLOCK_KEY_BYTES = 32

const ID_LABEL = new TextEncoder().encode('leastwise raftlog unlock key id v1')
// Eight bytes distinguish keys in a listing. The unlock key has 32 random bytes, so its hash reveals nothing else.
const ID_BYTES = 8

/** A function that returns the SHA-512 digest of its input. */
export type Hash512 = (data: Uint8Array) => Uint8Array

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - unlock key | `unlock-` and 16 hex digits: the first 8 bytes of SHA-512 of `leastwise raftlog unlock key id v1` ‖
//   unlock key | nonce(24) ‖ secretbox under the unlock key
/**
 * Creates a key wrapper that encrypts keys with an unlock key. It also unwraps the results of
 * {@link derivedKeyWrapper}.
 *
 * The wrapper's id is a short hash of the unlock key, so a listing can show which unlock key is needed.
 *
 * @param kek - The unlock key: 32 random bytes. They are copied. For a passphrase, use `passphraseWrapper` instead,
 *   which applies a memory-hard function.
 * @param random - The source of the nonce for each `wrap`.
 * @throws TypeError or RangeError if `kek` is not 32 bytes.
 *
 * @example
 * ```ts
 * import { unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, openLog, systemRandom } from 'leastwise/raftlog/node'
 *
 * const place = { directory: 'log', clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * const unlockKey = systemRandom.bytes(32) // Store it safely: the log does not open without it.
 * await (await createLog({ ...place, wrapper: unlockKeyWrapper(unlockKey, systemRandom) })).close()
 *
 * const wrongKey = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
 * await assert.rejects(openLog({ ...place, wrapper: wrongKey }), { code: 'KEYS_WRONG' })
 * ```
 */
export function unlockKeyWrapper(kek: Uint8Array, random: RandomSource): KeyWrapper {
  checkUnlockKey(kek)
  const key = new Uint8Array(kek)
  return ownWrapper({
    id: unlockKeyId(key, hash512),
    wrap: (plain) => {
      const nonce = random.bytes(BOX_NONCE_BYTES)
      return concatBytes([nonce, sealBox(plain, nonce, key)])
    },
    unwrap: (wrapped) => {
      const salted = openSalted(wrapped, (salt) => keyOfSalt(key, salt, hash512))
      if (salted !== null || wrapped.length < BOX_NONCE_BYTES + BOX_OVERHEAD_BYTES) return salted
      return openBox(wrapped.subarray(BOX_NONCE_BYTES), wrapped.subarray(0, BOX_NONCE_BYTES), key)
    },
  })
}

export function checkUnlockKey(kek: Uint8Array): void {
  if (!isBytes(kek))
    throw new TypeError("unlock key must be a Uint8Array; decode a text with Buffer.from(text, 'hex') or 'base64'")
  if (kek.length !== UNLOCK_KEY_BYTES)
    throw new RangeError(`unlock key must have ${UNLOCK_KEY_BYTES} bytes, got ${kek.length}`)
}

export function unlockKeyId(key: Uint8Array, hash: Hash512): string {
  const labelled = concatBytes([ID_LABEL, key])
  const id = `unlock-${formatHex(hash(labelled).subarray(0, ID_BYTES))}`
  labelled.fill(0)
  return id
}

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - derived from the unlock key | the same | `LWKU` ‖ version(1) ‖ salt(32) ‖ nonce(24) ‖ secretbox. Its key is SHA-512
//   of `leastwise raftlog salted unlock key v1` ‖ unlock key ‖ salt, cut to 32 bytes
export const SALTED_MARK: Uint8Array<ArrayBuffer> = Uint8Array.of(0x4c, 0x57, 0x4b, 0x55, 1) // "LWKU", version
export const WRAPPER_SALT_BYTES = 32
const SALTED_LABEL = new TextEncoder().encode('leastwise raftlog salted unlock key v1')
const NONCE_AT: number = SALTED_MARK.length + WRAPPER_SALT_BYTES
const BOX_AT: number = NONCE_AT + BOX_NONCE_BYTES

export function keyOfSalt(kek: Uint8Array, salt: Uint8Array, hash: Hash512): Uint8Array<ArrayBuffer> {
  const bytes = concatBytes([SALTED_LABEL, kek, salt])
  const digest = hash(bytes)
  bytes.fill(0)
  const key = new Uint8Array(digest.subarray(0, UNLOCK_KEY_BYTES))
  digest.fill(0)
  return key
}

/** Decrypts a key that `derivedKeyWrapper` has wrapped. Returns null for other bytes, and for a wrong or null key. */
export function openSalted(
  wrapped: Uint8Array,
  keyOf: (salt: Uint8Array) => Uint8Array | null,
): Uint8Array<ArrayBuffer> | null {
  if (wrapped.length < BOX_AT + BOX_OVERHEAD_BYTES || !SALTED_MARK.every((byte, at) => wrapped[at] === byte))
    return null
  const key = keyOf(wrapped.subarray(SALTED_MARK.length, NONCE_AT))
  return key === null ? null : openBox(wrapped.subarray(BOX_AT), wrapped.subarray(NONCE_AT, BOX_AT), key)
}

const CLEAR_ID = 'clear'

/**
 * The key wrapper for a log without a lock. It stores the data key unencrypted, so anyone who can read the disk can
 * read the log. It cannot open a locked log.
 *
 * @example
 * ```ts
 * import { clearWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, openLog } from 'leastwise/raftlog/node'
 *
 * const place = { directory: 'log', clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * await (await createLog({ ...place, wrapper: clearWrapper })).close()
 * await using log = await openLog({ ...place, wrapper: clearWrapper }) // opens without a key; `log.lock` adds one
 * ```
 */
export const clearWrapper: KeyWrapper = {
  id: CLEAR_ID,
  wrap: (key) => concatBytes([key]),
  unwrap: (wrapped) => concatBytes([wrapped]),
}

export const isClear = (id: string): boolean => id === CLEAR_ID

export const ANY_OF_PREFIX = 'any-of-'
export const isAnyOf = (id: string): boolean => id.startsWith(ANY_OF_PREFIX)

/** Checks that a wrapper can lock a log. */
export function checkLock(wrapper: KeyWrapper): void {
  checkWrapper(wrapper)
  if (wrapper.isPublic !== true) return
  const message =
    'this wrapper encrypts to public recipients, so an attacker could forge a log that it opens; lock the log with a key or a passphrase'
  throw new RaftLogError('KEEPER_PUBLIC', message)
}

export function checkWrapper(wrapper: KeyWrapper): void {
  const { id, unwrap } = Object(wrapper) as Partial<KeyWrapper>
  if (typeof id !== 'string' || typeof unwrap !== 'function')
    throw wrongArgument('wrapper', 'a key wrapper, such as unlockKeyWrapper gives', wrapper)
}
