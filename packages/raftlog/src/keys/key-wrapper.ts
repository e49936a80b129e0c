import { concatBytes, formatHex, isBytes, ownWrapper, wrongArgument } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import type { KeyWrapper, RandomSource } from '../ports.ts'
import { type Hash512, keyOfSalt, openSalted } from './salted-box.ts'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, hash512, openBox, sealBox } from './secretbox.ts'

/** The length of an unlock key, in bytes. Docker Swarm's `SWMKEY-1-…` keys have the same length. */
export const UNLOCK_KEY_BYTES = 32

const CLEAR_ID = 'clear'
const ID_LABEL = new TextEncoder().encode('leastwise raftlog unlock key id v1')
// Eight bytes distinguish keys in a listing. The unlock key has 32 random bytes, so its hash reveals nothing else.
const ID_BYTES = 8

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

/** Whether this is the id of {@link clearWrapper}, which does not encrypt. */
export const isClear = (id: string): boolean => id === CLEAR_ID

/**
 * Checks that a key wrapper can lock a log. A wrapper with public keys cannot, because anyone could forge a log for it.
 *
 * @throws {@link RaftLogError} `KEEPER_PUBLIC`
 */
export function checkLock(wrapper: KeyWrapper): void {
  checkWrapper(wrapper)
  if (wrapper.isPublic !== true) return
  const message =
    'this wrapper encrypts to public recipients, so an attacker could forge a log that it opens; lock the log with a key or a passphrase'
  throw new RaftLogError('KEEPER_PUBLIC', message)
}

/** The prefix of the id of a wrapper that `anyOf` has made. */
export const ANY_OF_PREFIX = 'any-of-'

/** Whether this is the id of a wrapper that `anyOf` has made. */
export const isAnyOf = (id: string): boolean => id.startsWith(ANY_OF_PREFIX)

/**
 * Validates an unlock key.
 *
 * @throws TypeError or RangeError if it is not 32 bytes.
 */
export function checkUnlockKey(kek: Uint8Array): void {
  if (!isBytes(kek))
    throw new TypeError("unlock key must be a Uint8Array; decode a text with Buffer.from(text, 'hex') or 'base64'")
  if (kek.length !== UNLOCK_KEY_BYTES) {
    throw new RangeError(`unlock key must have ${UNLOCK_KEY_BYTES} bytes, got ${kek.length}`)
  }
}

/** Returns the id of the key wrapper for an unlock key: `unlock-` and a short hash of the key. */
export function unlockKeyId(key: Uint8Array, hash: Hash512): string {
  const labelled = concatBytes([ID_LABEL, key])
  const id = `unlock-${formatHex(hash(labelled).subarray(0, ID_BYTES))}`
  labelled.fill(0)
  return id
}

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

/**
 * Validates the argument `wrapper`.
 *
 * @throws TypeError if it is not a key wrapper, for example if it is the text of an unlock key.
 */
export function checkWrapper(wrapper: KeyWrapper): void {
  const { id, unwrap } = Object(wrapper) as Partial<KeyWrapper>
  if (typeof id !== 'string' || typeof unwrap !== 'function')
    throw wrongArgument('wrapper', 'a key wrapper, such as unlockKeyWrapper gives', wrapper)
}
