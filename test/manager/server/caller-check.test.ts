import { awaitTask, runTask } from '@leastwise/contract'
import { memoryLog } from '@leastwise/raftlog'
import { listSecrets } from '@leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { currentCall, runInCall, withCallerChecks } from '../../../packages/manager/src/operations/caller-check.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecret } from '../../cluster/support/cluster-support.ts'

/** Has no right any more once somebody has made a secret. */
const judge = ({ secrets }: ClusterState): void => {
  if (listSecrets(secrets).length > 0) throw new Error('removed')
}
const call = { caller: { by: { kind: 'socket' }, judge }, operation: { path: 'secret/create' } } as const

describe('authorization of a remote operator', () => {
  it('a commit is refused if the operator was removed after sending the request', async () => {
    const store = await openStore(memoryLog())
    const before = store.state()
    /** Another manager is faster each time, and this one has not heard of it. */
    const lagging: ClusterStore = {
      ...store,
      state: () => before,
      commit: async (plan) => {
        await store.commit(() => [createSecret('of-another-manager')])
        return await store.commit(plan)
      },
    }
    const { commit } = withCallerChecks(lagging)
    await expect(runInCall(call, async () => await commit(() => [createSecret('his')]))).rejects.toThrow('removed')
    expect(listSecrets(store.state().secrets)).toHaveLength(1)
  })

  it('a read is refused if the newest entries of the state log show that the operator was removed', async () => {
    const store = await openStore(memoryLog())
    let caughtUp = store.state()
    const lagging: ClusterStore = {
      ...store,
      state: () => caughtUp,
      upToDate: async () => {
        caughtUp = await store.commit(() => [createSecret('of-another-manager')])
      },
    }
    const { upToDate } = withCallerChecks(lagging)
    await expect(runInCall(call, upToDate)).rejects.toThrow('removed')
  })

  it("the manager's own commits need no operator authorization", async () => {
    const store = await openStore(memoryLog())
    const { commit, upToDate } = withCallerChecks(store)
    await commit(() => [createSecret('one')])
    await upToDate()
    expect(listSecrets((await commit(() => [createSecret('two')])).secrets)).toHaveLength(2)
  })
})

describe.each([runTask, awaitTask])('the context of $path', (operation) => {
  const later = async () => await Promise.resolve().then(currentCall)

  it("is absent for the manager's own program, also within an operator's call", async () => {
    const own = { caller: { by: { kind: 'program' } }, operation } as const
    expect(await runInCall(own, later)).toBeUndefined()
    expect(await runInCall(call, () => runInCall(own, later))).toBeUndefined()
  })

  it('is kept for an operator, and for a user of manager.as', async () => {
    for (const caller of [call.caller, { by: { kind: 'program', name: 'shop' } } as const])
      expect(await runInCall({ caller, operation }, later)).toEqual({ caller, operation })
  })
})
