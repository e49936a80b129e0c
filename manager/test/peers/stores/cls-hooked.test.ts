import { createUnlockKey, openManager } from 'leastwise'
import { memoryStore } from 'leastwise/identity/node'
import { it } from 'vitest'
import { CLS_HOOKED, watchUsers } from '../../../../test/peers/support/cls-hooked.ts'
import { useProject } from '../../../../test/peers/support/store-project.ts'

const { load } = useProject([CLS_HOOKED])

it('decide of a manager does not see the user of another request', async () => {
  const { counter, expectOwnUsers } = watchUsers(load)
  const shared = { store: memoryStore(), unlockKey: createUnlockKey() }
  await using manager = await openManager({ ...shared, listen: '127.0.0.1:0', state: { counter } })
  await expectOwnUsers(async (caller) => await manager.commit('counter', caller))
})
