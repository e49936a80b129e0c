import { awaitTask, runTask } from '@leastwise/contract'
import { memoryLog } from 'leastwise/raftlog'
import { listSecrets } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { bindStore } from '../../../../packages/manager/src/operations/calls/caller-store.ts'
import type { ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { listAuditRecords } from '../../../../packages/manager/src/state/parts/audit-trail.ts'
import { type ClusterStore, openStore } from '../../../../packages/manager/src/state/store.ts'
import { createSecret } from '../../../cluster/support/cluster-support.ts'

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
    const { commit } = bindStore(lagging, call, Date.now)
    await expect(commit(() => [createSecret('his')])).rejects.toThrow('removed')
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
    const { upToDate } = bindStore(lagging, call, Date.now)
    await expect(upToDate()).rejects.toThrow('removed')
  })

  it('a commit from a timer that began outside the call is judged and recorded', async () => {
    const store = await openStore(memoryLog())
    const jobs: (() => void)[] = []
    const timer = setInterval(() => jobs.shift()?.(), 1)
    const { commit } = bindStore(store, call, Date.now)
    const later = async (name: string) =>
      await new Promise((resolve) => jobs.push(() => resolve(commit(() => [createSecret(name)]))))
    await later('one')
    await expect(later('two')).rejects.toThrow('removed')
    clearInterval(timer)
    expect([...listAuditRecords(store.state().audit)]).toMatchObject([{ by: { kind: 'socket' } }])
  })
})

describe.each([runTask, awaitTask])('a commit of $path', (operation) => {
  it.each([
    [{ kind: 'program' }, 0],
    [{ kind: 'program', name: 'shop' }, 1],
    [{ kind: 'socket' }, 1],
  ] as const)('by %o has %d audit records', async (by, count) => {
    const store = bindStore(await openStore(memoryLog()), { caller: { by }, operation }, Date.now)
    const { audit } = await store.commit(() => [createSecret('one')])
    expect([...listAuditRecords(audit)]).toHaveLength(count)
  })
})
