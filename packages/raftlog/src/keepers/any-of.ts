import { concatBytes, formatHex, readFields, shortText, u8, u16, u32 } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { ANY_OF_PREFIX, isClear } from '../keys/key-wrapper.ts'
import { MAX_WRAPPED_BYTES } from '../keys/keyring.ts'
import type { KeyWrapper } from '../ports.ts'
import { labelledHash } from './labelled-hash.ts'

/** Most wrappers of one key: a few people, a service and a machine; more belong into shares. */
export const MAX_WRAPPERS = 8

const MARK = 0x4c574b41 // "LWKA"
const VERSION = 1
const ID = /^[\x21-\x7e]{1,128}$/
const ID_LABEL = 'leastwise any of keepers id v1'
const ID_BYTES = 8

interface Wrapping {
  readonly id: string
  readonly wrapped: Uint8Array<ArrayBuffer>
}

// Table (key wrappers):
// - any of several | `any-of-` and 16 hex digits: the first 8 bytes of H(`leastwise any of keepers id v1`, their ids in ascending order, with LF
//   between them) | `LWKA` ‖ version(1) ‖ number(1), 1 to 8 ‖ for each length(1) id ‖ length(2) what it wrapped
function encode(wrappings: readonly Wrapping[]): Uint8Array<ArrayBuffer> {
  const parts = wrappings.flatMap(({ id, wrapped }) => [shortText(id), u16(wrapped.length), wrapped])
  const bytes = concatBytes([u32(MARK), u8(VERSION), u8(wrappings.length), ...parts])
  if (bytes.length > MAX_WRAPPED_BYTES || wrappings.some(({ wrapped }) => wrapped.length === 0)) {
    throw new RaftLogError(
      'KEEPER_WRAPPING_TOO_LARGE',
      `wrappings have ${bytes.length} bytes, but each must have some and all at most ${MAX_WRAPPED_BYTES}; use fewer wrappers`,
    )
  }
  return bytes
}

/** The wrappings, or null if the bytes are not exactly what {@link encode} writes. */
function decode(bytes: Uint8Array): readonly Wrapping[] | null {
  if (bytes.length > MAX_WRAPPED_BYTES) return null
  return readFields(bytes, (cursor) => {
    if (cursor.u32() !== MARK || cursor.u8() !== VERSION) return null
    const count = cursor.u8()
    if (count === 0 || count > MAX_WRAPPERS) return null
    const wrappings = Array.from(
      { length: count },
      (): Wrapping => ({ id: cursor.text(), wrapped: cursor.bytes(cursor.u16()) }),
    )
    const proper = wrappings.every(({ id, wrapped }) => ID.test(id) && wrapped.length > 0)
    return proper && cursor.remaining() === 0 ? wrappings : null
  })
}

/**
 * The ids of the wrappers that can open a wrapped key, or null if it was not wrapped by {@link anyOf}. With it a host can
 * say which of several keys to bring.
 */
export const wrapperIdsOf = (wrapped: Uint8Array): readonly string[] | null =>
  decode(wrapped)?.map(({ id }) => id) ?? null

/**
 * A wrapper made of several, each of which can unlock alone: say a passphrase, and a key management service.
 *
 * `wrap` asks every wrapper and fails if one does: a key that a wrapper was promised and did not get would be noticed only
 * when it is needed. `unwrap` asks the wrappers in the order given, as far as they are named in what was wrapped, until one
 * opens it. It fails only if none opens it and one was out of reach.
 *
 * What is wrapped next is for the wrappers of this list and no others. To open with some of them is fine; to rotate,
 * give all of them, or the others are out. In this way a wrapper is added or removed: `rewrap` with the new list.
 *
 * @param wrappers - One to {@link MAX_WRAPPERS} wrappers with a lock; two of them may have one id.
 * @returns The wrapper. Its id depends on the set of ids alone.
 * @throws TypeError if one of them is the wrapper without a lock, RangeError if there are none or too many, or if an id is
 * not 1 to 128 visible ASCII characters.
 *
 * @example
 * ```ts
 * import { anyOf, clearWrapper, combineShares, splitUnlockKey, unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, openLog, passphraseWrapper, systemRandom } from 'leastwise/raftlog/node'
 *
 * const place = { directory: 'log', clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * const log = await createLog({ ...place, wrapper: clearWrapper })
 *
 * const unlockKey = systemRandom.bytes(32)
 * const shares = splitUnlockKey(unlockKey, { k: 2, n: 3, random: systemRandom }) // give them away before you lock
 * const passphrase = passphraseWrapper('six words that a machine has chosen')
 * await log.lock(anyOf([passphrase, unlockKeyWrapper(unlockKey, systemRandom)]), {
 *   snapshot: (atLeast) => ({ index: atLeast, term: log.lastTerm, data: new TextEncoder().encode('state') }),
 * })
 * await log.close()
 *
 * await assert.rejects(openLog({ ...place, wrapper: clearWrapper }), { code: 'KEYS_LOCKED' })
 * const together = unlockKeyWrapper(combineShares([shares[2]!, shares[0]!]), systemRandom)
 * await (await openLog({ ...place, wrapper: anyOf([together]) })).close()
 * ```
 */
export function anyOf(wrappers: readonly KeyWrapper[]): KeyWrapper {
  const all = [...wrappers]
  if (all.length === 0 || all.length > MAX_WRAPPERS) throw new RangeError(`wrappers must be 1 to ${MAX_WRAPPERS}`)
  for (const { id } of all) {
    if (isClear(id))
      throw new TypeError('a wrapper must have a lock; the clear wrapper would leave the keys open to any reader')
    if (!ID.test(id)) throw new RangeError('id of a wrapper must be 1 to 128 visible ASCII characters')
  }
  const ids = new TextEncoder().encode(
    all
      .map(({ id }) => id)
      .sort()
      .join('\n'),
  )
  return {
    id: `${ANY_OF_PREFIX}${formatHex(labelledHash(ID_LABEL, [ids], ID_BYTES))}`,
    // A key that any one wrapper opens is trusted. So if one wrapper is public, the combination is public.
    ...(all.some(({ isPublic }) => isPublic) ? { isPublic: true } : {}),
    wrap: async (key) => {
      const wrappings: Wrapping[] = []
      for (const wrapper of all) wrappings.push({ id: wrapper.id, wrapped: await wrapper.wrap(key) })
      return encode(wrappings)
    },
    unwrap: async (wrapped) => {
      const failures: { readonly error: unknown }[] = []
      const wrappings = decode(wrapped) ?? []
      for (const wrapper of all) {
        for (const wrapping of wrappings.filter(({ id }) => id === wrapper.id)) {
          try {
            const key = await wrapper.unwrap(wrapping.wrapped)
            if (key !== null) return key
          } catch (error) {
            failures.push({ error })
          }
        }
      }
      const [first] = failures
      if (first !== undefined) throw first.error
      return null
    },
  }
}
