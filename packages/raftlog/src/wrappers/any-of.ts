import { formatHex, ownWrapper, unwrapOwnKey } from '@leastwise/base'
import { onKeyCopy } from '../contract/own-copies.ts'
import { decodeWrappings, encodeWrappings, MAX_WRAPPERS, type Wrapping } from '../keys/any-of-format.ts'
import { ANY_OF_PREFIX, isClear } from '../keys/key-wrapper.ts'
import { isWrapperId } from '../keys/keyring.ts'
import type { KeyWrapper } from '../ports.ts'
import { labelledHash } from './labelled-hash.ts'

const ID_LABEL = 'leastwise any of keepers id v1'
const ID_BYTES = 8

/**
 * Combines several key wrappers into one, so that any single one of them can unlock. An example is a passphrase
 * together with a key management service.
 *
 * `wrap` calls every wrapper, and fails if one of them fails. Otherwise a missing copy of the key would be noticed only
 * when it is needed. `unwrap` tries the wrappers whose ids are in the wrapped key, in the given order. It rejects only
 * if none of them decrypts the key and at least one has failed.
 *
 * To open a log, a part of the list is enough. But `wrap` encrypts only for the given wrappers. So pass all of them
 * when you rotate the key, or the others lose access. To add a wrapper, call `rewrap` with the new list. To remove one,
 * call `lock`, which also replaces the data key.
 *
 * @param wrappers - 1 to 8 wrappers. Two of them may have the same id.
 * @returns The combined wrapper. Its id depends only on the ids of `wrappers`, and not on their order.
 * @throws TypeError if one of them is `clearWrapper`. RangeError if their number is out of range, or if an id is not 1
 *   to 128 visible ASCII characters.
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
 *   snapshot: async (index) => ({ index, term: (await log.termAt(index))!, data: Buffer.from('state') }),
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
    if (isClear(id)) throw new TypeError('each wrapper must encrypt the keys; leave out clearWrapper')
    if (!isWrapperId(id)) throw new RangeError('id of a wrapper must be 1 to 128 visible ASCII characters')
  }
  const sortedIds = all.map(({ id }) => id).sort()
  const idHash = labelledHash(ID_LABEL, [new TextEncoder().encode(sortedIds.join('\n'))], ID_BYTES)
  return ownWrapper({
    id: `${ANY_OF_PREFIX}${formatHex(idHash)}`,
    // `unwrap` trusts a key that any single wrapper decrypts. So one public wrapper makes the combination public.
    ...(all.some(({ isPublic }) => isPublic) ? { isPublic: true } : {}),
    wrap: onKeyCopy(async (key) => {
      const wrappings: Wrapping[] = []
      for (const wrapper of all) wrappings.push({ id: wrapper.id, wrapped: await wrapper.wrap(key) })
      return encodeWrappings(wrappings)
    }),
    unwrap: async (wrapped) => {
      const errors: unknown[] = []
      const wrappings = decodeWrappings(wrapped) ?? []
      for (const wrapper of all) {
        for (const wrapping of wrappings.filter(({ id }) => id === wrapper.id)) {
          try {
            const key = await unwrapOwnKey(wrapper, wrapping.wrapped)
            if (key !== null) return key
          } catch (error) {
            errors.push(error)
          }
        }
      }
      if (errors.length > 0) throw errors[0]
      return null
    },
  })
}
