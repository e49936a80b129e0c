// Locks the keys of a log with a passphrase.
//
// To stretch a passphrase is to derive a key from it slowly, with scrypt. A `Stretch` is the cost and the salt for
// that. Encoded, it is the head of each wrapped key.

import { scrypt } from 'node:crypto'
import { copyBytes, formatHex, OBJECT, optional, ownWrapper, type Rules, readOptions } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node'
import { RaftLogError } from '../../../errors.ts'
import {
  DEFAULT_SCRYPT_COST,
  decodeStretch,
  encodeStretch,
  isAcceptedCost,
  openStretched,
  SCRYPT_SALT_BYTES,
  type ScryptCost,
  type Stretch,
  sealStretched,
} from '../../../extras/key-wrappers/passphrase-form.ts'
import { BOX_NONCE_BYTES } from '../../../keys/secretbox.ts'
import { onKeyCopy } from '../../../log/own-copies.ts'
import { ANY_NUMBER, RANDOM } from '../../../port-rules.ts'
import type { KeyWrapper, RandomSource } from '../../../ports.ts'
import { nodeCipherSuite } from '../../keys/cipher-suite.ts'

/**
 * The key of an option of {@link passphraseWrapper} that allows a scrypt cost below the minimum. It is meant for tests,
 * where half a second for each key is too long.
 *
 * **Warning**: with a low cost, an attacker with a copy of the disk can guess the passphrase.
 */
export const allowWeakScryptCost: unique symbol = Symbol('allowWeakScryptCost')

/** Options of {@link passphraseWrapper}. */
export interface PassphraseWrapperOptions {
  /**
   * The scrypt cost for wrapping. `r` must be 8, `logN` 15 to 18 (32 to 256 MiB), and 2^logN · `p` 2^17 to 2^20. The
   * default is `logN` 17 and `p` 1, which takes 128 MiB. Keys that were wrapped at another cost within these limits can
   * still be unwrapped.
   */
  readonly cost?: ScryptCost
  /** The source of salts and nonces. Default: {@link systemRandom}. */
  readonly random?: RandomSource
  readonly [allowWeakScryptCost]?: true
}

const PASSPHRASE_OPTIONS: Rules<PassphraseWrapperOptions> = {
  cost: optional(OBJECT),
  random: optional(RANDOM),
}

// No person types a longer passphrase. Longer input is probably a file that was passed by mistake.
const MAX_PASSPHRASE_BYTES = 1024
const KEY_BYTES = 32
const LONE_SURROGATE = /\p{Surrogate}/u
const KEY_INFO = new TextEncoder().encode('leastwise raftlog passphrase key v1')

/**
 * Validates a passphrase, and encodes it as UTF-8 in Unicode normal form C (from RFC 8265 section 4.2.2). So different
 * ways to type the same text give the same bytes.
 */
function bytesOf(passphrase: string): Uint8Array<ArrayBuffer> {
  if (typeof passphrase !== 'string') throw new TypeError('passphrase must be a string')
  if (LONE_SURROGATE.test(passphrase)) throw new RangeError('passphrase must be well-formed Unicode')
  const bytes = new TextEncoder().encode(passphrase.normalize('NFC'))
  if (bytes.length === 0 || bytes.length > MAX_PASSPHRASE_BYTES) {
    throw new RangeError(`passphrase must have 1 to ${MAX_PASSPHRASE_BYTES} bytes`)
  }
  return bytes
}

/**
 * Derives a key from the passphrase: scrypt in the thread pool, and then HKDF. The info of HKDF includes the whole
 * header, so different headers give different keys.
 */
async function deriveKey(secret: Uint8Array, { cost, salt }: Stretch): Promise<Uint8Array<ArrayBuffer>> {
  const { logN, r, p } = cost
  const N = 2 ** logN
  // `maxmem` is the memory that scrypt needs, plus a few blocks. OpenSSL counts a little more than RFC 7914.
  const limits = { N, r, p, maxmem: 128 * r * (N + p + 8) }
  const stretched = await new Promise<Uint8Array>((resolve, reject) => {
    scrypt(secret, salt, KEY_BYTES, limits, (error, key) => {
      if (error === null) resolve(key)
      else {
        const message = `scrypt could not derive a key from the passphrase; have ${(128 * r * N) / 2 ** 20} MiB of memory free`
        reject(new RaftLogError('KEEPER_UNREACHABLE', message, { cause: error }))
      }
    })
  })
  const info = new Uint8Array([...KEY_INFO, ...encodeStretch({ cost, salt })])
  const key = nodeCipherSuite.hkdf(stretched, new Uint8Array(0), info, KEY_BYTES)
  stretched.fill(0)
  return key
}

const headOf = (stretch: Stretch): string => formatHex(encodeStretch(stretch))

const hasCost = (stretch: Stretch, cost: ScryptCost): boolean =>
  headOf({ cost, salt: stretch.salt }) === headOf(stretch)

/** Derives keys, and keeps the last one, so that scrypt need not run again for the same cost and salt. */
function createKeyCache(secret: Uint8Array): (stretch: Stretch) => Promise<Uint8Array> {
  let last: { readonly head: string; readonly key: Promise<Uint8Array> } | null = null
  return async (stretch) => {
    const head = headOf(stretch)
    if (last?.head !== head) {
      const attempt = { head, key: deriveKey(secret, stretch) }
      last = attempt
      // A failure is not kept, so the next call tries again.
      attempt.key.catch(() => {
        if (last === attempt) last = null
      })
    }
    return await last.key
  }
}

/**
 * Creates a key wrapper that encrypts keys with a passphrase. The encryption key is derived with scrypt (RFC 7914). The
 * cost and salt are stored with each wrapped key.
 *
 * An attacker with a copy of the disk can test passphrases offline, at this cost for each guess. So use a randomly
 * generated passphrase: six words from a list of 7776, or 16 random letters. Its strength is not checked.
 *
 * The passphrase and the last derived key stay in memory, so that a key rotation need not run scrypt again. The
 * wrapper's id is always `passphrase`, because an id derived from the passphrase would help to test guesses.
 *
 * @param passphrase - It is normalized to Unicode NFC, and must then have 1 to 1024 bytes in UTF-8.
 * @returns The wrapper. `unwrap` returns null for a wrong passphrase, damaged data, or a stored cost that is out of
 *   range. It rejects with {@link RaftLogError} `KEEPER_UNREACHABLE` if there is not enough memory for scrypt.
 * @throws TypeError or RangeError if the passphrase or the cost is invalid.
 *
 * @example
 * ```ts
 * import { clearWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, openLog, passphraseWrapper } from 'leastwise/raftlog/node'
 *
 * const place = { directory: 'log', clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * const wrapper = passphraseWrapper('six words that a machine chose')
 * await (await createLog({ ...place, wrapper })).close()
 * await assert.rejects(openLog({ ...place, wrapper: clearWrapper }), { code: 'KEYS_LOCKED' })
 * ```
 */
export function passphraseWrapper(passphrase: string, options: PassphraseWrapperOptions = {}): KeyWrapper {
  const { cost: wanted = DEFAULT_SCRYPT_COST, random = systemRandom } = readOptions(
    'passphraseWrapper',
    options,
    PASSPHRASE_OPTIONS,
  )
  const cost = readOptions('passphraseWrapper: cost', wanted, { logN: ANY_NUMBER, r: ANY_NUMBER, p: ANY_NUMBER })
  const bounds = options[allowWeakScryptCost] === true ? 'weak' : 'strong'
  const secret = bytesOf(passphrase)
  if (!isAcceptedCost(cost, bounds)) {
    throw new RangeError('scrypt cost must have r 8, logN 15 to 18, and 2^logN times p from 2^17 to 2^20')
  }
  const keyFor = createKeyCache(secret)
  /** The cost and the salt that `wrap` uses. */
  let stretchForWrap: Stretch | null = null

  return ownWrapper({
    id: 'passphrase',
    wrap: onKeyCopy(async (plain) => {
      stretchForWrap ??= { cost, salt: random.bytes(SCRYPT_SALT_BYTES) }
      const stretch = stretchForWrap
      const key = await keyFor(stretch)
      return sealStretched(plain, { head: encodeStretch(stretch), nonce: random.bytes(BOX_NONCE_BYTES), key })
    }),
    unwrap: async (given) => {
      const wrapped = copyBytes(given)
      const stored = decodeStretch(wrapped, bounds)
      if (stored === null) return null
      const plain = openStretched(wrapped, await keyFor(stored))
      // With the stored salt, the next `wrap` need not run scrypt again.
      if (plain !== null && hasCost(stored, cost)) stretchForWrap ??= stored
      return plain
    },
  })
}
