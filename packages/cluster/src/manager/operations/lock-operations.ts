import type { KeyWrapper } from '@leastwise/raftlog'
import { createUnlockKey, formatUnlockKey, parseUnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { AutolockAnswer } from '../../contract/answers.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { lockWith, wrapperOf } from '../../storage/lock-wrapper.ts'
import { unpins } from '../ca/issuing/pinned-key.ts'
import type { OperationContext } from './operation-context.ts'

/**
 * Commands make the key and have it before the manager does; who asks without one gets it with the answer alone. Its bytes are
 * wiped before anything else runs, so that no copy of them is made.
 */
function newLock(given: unknown): { readonly wrapper: KeyWrapper; readonly unlockKey: string } {
  using key = typeof given === 'string' ? parseUnlockKey(given) : createUnlockKey(systemRandom)
  const wrapper = lockWith(key)
  wrapper.forget()
  return { wrapper, unlockKey: formatUnlockKey(key) }
}

/**
 * Autolock. Whatever lay open before, or under a key that is to be worth nothing, is replaced and ends: the node's key and certificate, the data key of the
 * log, and the key that this manager issues with.
 */
export function lockOperations({
  engine,
  keys,
  store,
  own,
  identity,
  recheck,
}: OperationContext): Record<string, Operation> {
  const lock = async (given: unknown, check: () => void): Promise<AutolockAnswer> => {
    const { wrapper, unlockKey } = newLock(given)
    return await identity.change(async ({ renew, endFormer }) => {
      // Whoever was first has changed it meanwhile.
      check()
      const unpinned = unpins(keys)
      await own?.expose()
      let oldKeyStays: string | null = null
      await renew(async (next) => {
        oldKeyStays = await engine.lock(wrapper, { identity: next, snapshot: store.snapshot })
      })
      // Nobody would be told of the key if anything failed from here on.
      oldKeyStays = (await endFormer()) ?? oldKeyStays
      recheck()
      // As it is typed at the next start.
      const typed = wrapperOf(new TextEncoder().encode(unlockKey))
      await keys.checkOpens(typed).finally(typed.forget)
      return { autolock: true, unlockKey, ...unpinned, ...(oldKeyStays === null ? {} : { oldKeyStays }) }
    })
  }
  return {
    'autolock/on': async (request) =>
      await lock(request.body()['unlockKey'], () => {
        if (keys.locked())
          throw new ClusterError('ALREADY_LOCKED', 'autolock is on already; autolock rotate makes a new unlock key')
      }),
    'autolock/rotate': async (request) => {
      const before = keys.wrapper()
      return await lock(request.body()['unlockKey'], () => {
        if (!keys.locked()) throw new ClusterError('NOT_LOCKED', 'autolock is off; switch it on first')
        // Two at once would both be told a key, of which one opens nothing.
        if (keys.wrapper() !== before)
          throw new ClusterError('ALREADY_LOCKED', 'somebody else has changed the unlock key in this moment')
      })
    },
    'autolock/off': async (): Promise<AutolockAnswer> =>
      await identity.change(async () => {
        if (keys.locked()) await engine.unlock()
        return { autolock: false }
      }),
  }
}
