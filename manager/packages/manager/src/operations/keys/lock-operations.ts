import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { type AutolockAnswer, ClusterError, rotateAutolock, startAutolock, stopAutolock } from '@leastwise/contract'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { createUnlockKey, formatUnlockKey, parseUnlockKey } from '@leastwise/tokens/unlock-key.ts'
import { pinnedKeyReplacedFieldOf } from '../../ca/issuing/pinned-key.ts'
import { createWrapperForParsedUnlockKey, createWrapperFromUnlockKeyInput } from '../../keys/lock-wrapper.ts'
import { buildUnlockedKeysCommand, listUnlockedKeyWarnings } from '../../state/incidents/unlocked-keys.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

/**
 * Parses the given unlock key, or creates one. The command line always sends a key, so that the operator has the key
 * before the manager uses it. A caller that sends no key learns the new key only from the answer.
 *
 * The function wipes the key's bytes before it returns, so that no other code can copy them.
 */
function prepareUnlockKey(given: string | undefined): { readonly wrapper: KeyWrapper; readonly unlockKey: string } {
  using key = given === undefined ? createUnlockKey(systemRandom) : parseUnlockKey(given)
  const wrapper = createWrapperForParsedUnlockKey(key)
  wrapper.forget()
  return { wrapper, unlockKey: formatUnlockKey(key) }
}

/**
 * Creates the autolock operations. Setting an unlock key replaces and invalidates all keys that were stored unprotected
 * or under the previous unlock key. These are the manager's node key with its certificate, the log's data key, and the
 * key of the manager's intermediate CA.
 */
export function createAutolockHandlers({
  nodeId,
  engine,
  keys,
  store,
  intermediate,
  identity,
  recheck,
  recordCall,
}: OperationContext): readonly OperationHandler[] {
  const lock = async (given: string | undefined, check: () => void): Promise<AutolockAnswer> => {
    const { wrapper, unlockKey } = prepareUnlockKey(given)
    return await identity.change(async ({ renew, endFormer }) => {
      // The check runs inside the queue, because an earlier call may have changed the autolock state meanwhile.
      check()
      if (engine.replicas !== undefined) {
        // For replicas, the caller must supply the new unlock key. No background job finishes an interrupted key change
        // there, so the call can fail after the new key has become valid. If the manager had created the key, the
        // caller would then never receive it.
        if (given === undefined) throw new ClusterError('USAGE', 'replicas create no unlock key; give the new one')
        await engine.replicas.keepOnlyKey(unlockKey, store.snapshot)
        // The new identity is written only after the old unlock key has lost its access to the log.
        const pin = pinnedKeyReplacedFieldOf(keys, store.state())
        await renew()
        const stays = await endFormer()
        recheck()
        await recordCall({ kind: 'node', id: nodeId })
        return { autolock: true, unlockKey, ...pin, ...(stays === null ? {} : { oldKeyStays: stays }) }
      }
      // This record comes before the lock, so that a crash in between cannot lose the warning.
      if (!keys.locked()) await store.commit((state) => [buildUnlockedKeysCommand(state, nodeId)])
      const warnings = listUnlockedKeyWarnings(store.state())
      const unpinned = pinnedKeyReplacedFieldOf(keys, store.state())
      await intermediate?.expose()
      let oldKeyStays: string | null = null
      await renew(async (next) => {
        oldKeyStays = await engine.lock(wrapper, { identity: next, snapshot: store.snapshot })
      })
      // Nothing may throw from here on, because the caller would then never get the new unlock key.
      oldKeyStays = (await endFormer()) ?? oldKeyStays
      recheck()
      await recordCall({ kind: 'node', id: nodeId })
      // Tests the unlock key in its text form, as the operator will type it at the next start.
      const typed = createWrapperFromUnlockKeyInput(new TextEncoder().encode(unlockKey))
      await keys.checkOpens(typed).finally(typed.forget)
      return {
        autolock: true,
        unlockKey,
        ...unpinned,
        ...(warnings.length === 0 ? {} : { warnings }),
        ...(oldKeyStays === null ? {} : { oldKeyStays }),
      }
    })
  }
  return [
    defineHandler(
      startAutolock,
      async ({ unlockKey }) =>
        await lock(unlockKey, () => {
          if (keys.locked())
            throw new ClusterError('ALREADY_LOCKED', 'autolock is on already; autolock rotate makes a new unlock key')
        }),
    ),
    defineHandler(rotateAutolock, async ({ unlockKey }) => {
      const before = keys.wrapper()
      return await lock(unlockKey, () => {
        if (!keys.locked()) throw new ClusterError('NOT_LOCKED', 'autolock is off; switch it on first')
        // Without this check for a concurrent key change, two concurrent callers would each get an unlock key, and only
        // one of the keys would work.
        if (keys.wrapper() !== before)
          throw new ClusterError('ALREADY_LOCKED', 'another caller has just changed the unlock key')
      })
    }),
    defineHandler(
      stopAutolock,
      async () =>
        await identity.change(async () => {
          if (keys.locked()) {
            await engine.unlock()
            await recordCall({ kind: 'node', id: nodeId })
          }
          return { autolock: false }
        }),
    ),
  ]
}
