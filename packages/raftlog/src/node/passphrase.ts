// Locks the keys of a log with a passphrase.
//
// To stretch a passphrase is to derive a key from it slowly, with scrypt. A `Stretch` is the cost and the salt for
// that. Encoded, it is the head of each wrapped key.

import { scrypt } from 'node:crypto'
import {
  byteCursor,
  concatBytes,
  copyBytes,
  formatHex,
  OBJECT,
  optional,
  ownWrapper,
  type Rules,
  readOptions,
  u32,
} from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { onKeyCopy } from '../contract/own-copies.ts'
import { RaftLogError } from '../errors.ts'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, openBox, sealBox } from '../keys/secretbox.ts'
import { ANY_NUMBER, RANDOM } from '../port-rules.ts'
import type { KeyWrapper, RandomSource } from '../ports.ts'
import { nodeCipherSuite } from './cipher-suite.ts'

/**
 * The key of an option of {@link passphraseWrapper} that allows a scrypt cost below the minimum. It is meant for tests,
 * where half a second for each key is too long.
 *
 * **Warning**: with a low cost, an attacker with a copy of the disk can guess the passphrase.
 */
export const allowWeakScryptCost: unique symbol = Symbol('allowWeakScryptCost')

/**
 * The cost parameters of scrypt (RFC 7914 section 2). A key derivation takes 128 · 2^logN · r bytes of memory, and time
 * in proportion to 2^logN · r · p.
 */
export interface ScryptCost {
  readonly logN: number
  readonly r: number
  readonly p: number
}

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

const RULES: Rules<PassphraseWrapperOptions> = { cost: optional(OBJECT), random: optional(RANDOM) }

/** It takes 128 MiB and about half a second. OWASP's Password Storage Cheat Sheet lists it first. */
const DEFAULT_COST: ScryptCost = { logN: 17, r: 8, p: 1 }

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
  const { cost: wanted = DEFAULT_COST, random = systemRandom } = readOptions('passphraseWrapper', options, RULES)
  const cost = readOptions('passphraseWrapper: cost', wanted, { logN: ANY_NUMBER, r: ANY_NUMBER, p: ANY_NUMBER })
  const bounds = options[allowWeakScryptCost] === true ? 'weak' : 'strong'
  const secret = bytesOf(passphrase)
  if (!isAcceptedCost(cost, bounds))
    throw new RangeError('scrypt cost must have r 8, logN 15 to 18, and 2^logN times p from 2^17 to 2^20')
  const keyFor = createKeyCache(secret)
  let stretchForWrap: Stretch | null = null

  return ownWrapper({
    id: 'passphrase',
    wrap: onKeyCopy(async (plain) => {
      stretchForWrap ??= { cost, salt: random.bytes(SALT_BYTES) }
      const stretch = stretchForWrap
      const key = await keyFor(stretch)
      const nonce = random.bytes(BOX_NONCE_BYTES)
      if (plain.length > MAX_KEY_BYTES) throw new RangeError(`key must have at most ${MAX_KEY_BYTES} bytes`)
      return concatBytes([encodeStretch(stretch), nonce, sealBox(plain, nonce, key)])
    }),
    unwrap: async (given) => {
      const wrapped = copyBytes(given)
      const stored = decodeStretch(wrapped, bounds)
      if (stored === null) return null
      const plain = openBox(wrapped.subarray(BOX_AT), wrapped.subarray(HEAD_BYTES, BOX_AT), await keyFor(stored))
      // With the stored salt, the next `wrap` need not run scrypt again.
      if (plain !== null && hasCost(stored, cost)) stretchForWrap ??= stored
      return plain
    },
  })
}

// No person types a longer passphrase. Longer input is probably a file that was passed by mistake.
const MAX_PASSPHRASE_BYTES = 1024
const LONE_SURROGATE = /\p{Surrogate}/u

/** Normal form C gives the same bytes for different ways to type a text (RFC 8265 section 4.2.2). */
function bytesOf(passphrase: string): Uint8Array<ArrayBuffer> {
  if (typeof passphrase !== 'string') throw new TypeError('passphrase must be a string')
  if (LONE_SURROGATE.test(passphrase)) throw new RangeError('passphrase must be well-formed Unicode')
  const bytes = new TextEncoder().encode(passphrase.normalize('NFC'))
  if (bytes.length === 0 || bytes.length > MAX_PASSPHRASE_BYTES)
    throw new RangeError(`passphrase must have 1 to ${MAX_PASSPHRASE_BYTES} bytes`)
  return bytes
}

// r is 8, as in RFC 7914. Another value has no benefit. The bounds allow 32 to 256 MiB, and one to eight times the
// default work. The upper bounds keep an untrusted file from using up the machine's memory, or more than a few seconds.
const R = 8
const MIN_LOG_N = 15
const MAX_LOG_N = 18
const MIN_WORK = 2 ** 17
const MAX_WORK = 2 ** 20

/** Whether a scrypt cost is within the limits, which apply to options and to stored keys. `weak` has no minimum. */
export function isAcceptedCost({ logN, r, p }: ScryptCost, bounds: 'strong' | 'weak'): boolean {
  if (!Number.isInteger(logN) || !Number.isInteger(p) || r !== R) return false
  const work = 2 ** logN * p
  const bounded = logN >= 1 && logN <= MAX_LOG_N && p >= 1 && work <= MAX_WORK && p <= 0xff
  return bounded && (bounds === 'weak' || (logN >= MIN_LOG_N && work >= MIN_WORK))
}

interface Stretch {
  readonly cost: ScryptCost
  readonly salt: Uint8Array<ArrayBuffer>
}

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - passphrase | `passphrase` | `LWKP` ‖ version(1) ‖ log2 N(1) ‖ r(1) ‖ p(1) ‖ salt(32) ‖ nonce(24) ‖ secretbox. Its
//   key is HKDF-SHA256 of scrypt (RFC 7914) of the passphrase in UTF-8 and normal form C, without salt, with
//   `leastwise raftlog passphrase key v1` and the first 40 bytes as info
const MARK = 0x4c574b50 // "LWKP"
const VERSION = 1
const SALT_BYTES = 32
const HEAD_BYTES = 8 + SALT_BYTES
const BOX_AT = HEAD_BYTES + BOX_NONCE_BYTES
const MAX_KEY_BYTES = 1024

const encodeStretch = ({ cost, salt }: Stretch): Uint8Array<ArrayBuffer> =>
  concatBytes([u32(MARK), Uint8Array.of(VERSION, cost.logN, cost.r, cost.p), salt])

/** Returns null if the format is wrong or the cost is out of range. */
export function decodeStretch(wrapped: Uint8Array, bounds: 'strong' | 'weak'): Stretch | null {
  const overhead = BOX_AT + BOX_OVERHEAD_BYTES
  if (wrapped.length < overhead || wrapped.length > overhead + MAX_KEY_BYTES) return null
  const cursor = byteCursor(wrapped, () => new RangeError('ends too early'))
  if (cursor.u32() !== MARK || cursor.u8() !== VERSION) return null
  const cost = { logN: cursor.u8(), r: cursor.u8(), p: cursor.u8() }
  return isAcceptedCost(cost, bounds) ? { cost, salt: cursor.bytes(SALT_BYTES) } : null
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

const DERIVED_KEY_BYTES = 32
const KEY_INFO = new TextEncoder().encode('leastwise raftlog passphrase key v1')

/** The info of HKDF includes the whole head, so different heads give different keys. */
async function deriveKey(secret: Uint8Array, { cost, salt }: Stretch): Promise<Uint8Array<ArrayBuffer>> {
  const { logN, r, p } = cost
  const N = 2 ** logN
  // `maxmem` is the memory that scrypt needs, plus a few blocks. OpenSSL counts a little more than RFC 7914.
  const limits = { N, r, p, maxmem: 128 * r * (N + p + 8) }
  const stretched = await new Promise<Uint8Array>((resolve, reject) => {
    scrypt(secret, salt, DERIVED_KEY_BYTES, limits, (error, key) => {
      if (error === null) resolve(key)
      else {
        const message = `scrypt could not derive a key from the passphrase; have ${(128 * r * N) / 2 ** 20} MiB of memory free`
        reject(new RaftLogError('KEEPER_UNREACHABLE', message, { cause: error }))
      }
    })
  })
  const info = concatBytes([KEY_INFO, encodeStretch({ cost, salt })])
  const key = nodeCipherSuite.hkdf(stretched, new Uint8Array(0), info, DERIVED_KEY_BYTES)
  stretched.fill(0)
  return key
}
