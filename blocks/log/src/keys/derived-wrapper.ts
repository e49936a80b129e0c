import { concatBytes, formatHex, ownWrapper } from '@leastwise/base'
import {
  checkUnlockKey,
  type Hash512,
  keyOfSalt,
  openSalted,
  SALTED_MARK,
  UNLOCK_KEY_BYTES,
  unlockKeyId,
  WRAPPER_SALT_BYTES,
} from '@leastwise/raftlog/keys/key-wrapper.ts'
import { BOX_NONCE_BYTES, hash512, openBox, sealBox } from '@leastwise/raftlog/keys/secretbox.ts'
import type { KeyWrapper, RandomSource } from '@leastwise/raftlog/ports.ts'

/** A key wrapper for an unlock key that still works after the unlock key is wiped. See {@link derivedKeyWrapper}. */
export interface DerivedKeyWrapper extends KeyWrapper {
  /**
   * Wipes the unlock key from memory. Afterwards the wrapper can still wrap keys, but can unwrap only the keys that it
   * has wrapped itself.
   */
  readonly forget: () => void
}

const NONCE_LABEL = new TextEncoder().encode('leastwise raftlog unlock nonce v1')

/**
 * Creates a key wrapper for a long-running process that must not keep the unlock key in memory. It encrypts with a key
 * that is derived from the unlock key and a random salt. An attacker who reads the derived key from memory can decrypt
 * only what this wrapper has wrapped, and no other disk or backup. `unlockKeyWrapper` can unwrap its results.
 *
 * To use it, unwrap the stored keys, wrap them again with this wrapper, and call `forget`.
 *
 * @param kek - The unlock key: 32 random bytes. They are copied.
 * @param random - The source of the salt, and of a part of each nonce.
 * @param hash - SHA-512. Pass an implementation that leaves no copy of its input in memory. The default may leave one.
 * @throws TypeError or RangeError if `kek` is not 32 bytes.
 */
export function derivedKeyWrapper(kek: Uint8Array, random: RandomSource, hash: Hash512 = hash512): DerivedKeyWrapper {
  checkUnlockKey(kek)
  // An explicit `ArrayBuffer` is outside the JavaScript heap. In the heap, garbage collection could leave copies of the
  // key.
  const key = new Uint8Array(new ArrayBuffer(UNLOCK_KEY_BYTES))
  key.set(kek)
  let isForgotten = false
  const ownSalt = random.bytes(WRAPPER_SALT_BYTES)
  const ownKey = keyOfSalt(key, ownSalt, hash)
  const derived = new Map([[formatHex(ownSalt), ownKey]])
  const id = unlockKeyId(key, hash)
  return ownWrapper({
    id,
    wrap: (plain) => {
      // The nonce also depends on the plaintext. A machine that is restored from a memory snapshot repeats its random
      // bytes.
      const bytes = concatBytes([NONCE_LABEL, ownKey, random.bytes(BOX_NONCE_BYTES), plain])
      const nonce = new Uint8Array(hash(bytes).subarray(0, BOX_NONCE_BYTES))
      bytes.fill(0)
      return concatBytes([SALTED_MARK, ownSalt, nonce, sealBox(plain, nonce, ownKey)])
    },
    unwrap: (wrapped) => {
      const plain = openSalted(wrapped, (salt) => {
        const name = formatHex(salt)
        const known = derived.get(name) ?? (isForgotten ? null : keyOfSalt(key, salt, hash))
        if (known !== null) derived.set(name, known)
        return known
      })
      if (plain !== null || isForgotten || wrapped.length <= BOX_NONCE_BYTES) return plain
      return openBox(wrapped.subarray(BOX_NONCE_BYTES), wrapped.subarray(0, BOX_NONCE_BYTES), key)
    },
    forget: () => {
      isForgotten = true
      key.fill(0)
      // The caller has already wrapped all keys again. So the keys derived from earlier salts would only help an
      // attacker.
      for (const [name, old] of derived) {
        if (old === ownKey) continue
        old.fill(0)
        derived.delete(name)
      }
    },
  })
}
