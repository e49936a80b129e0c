import { join } from 'node:path'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { systemRandom } from 'leastwise/raftlog/node'
import { createMemberKey, type EtcdClient, memoryEtcd, type SharedLog } from 'leastwise/raftlog-etcd'
import { createEtcdLog } from 'leastwise/raftlog-etcd/node'
import { listSecrets } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createManagerKeys, type ManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import type { LogEngine } from '../../../packages/manager/src/ports/engine.ts'
import type { ClusterStore } from '../../../packages/manager/src/state/store.ts'
import { openLogAsMember } from '../../../packages/manager/src/stores/etcd/open-member.ts'
import { encodeLogMembership } from '../../../packages/manager/src/stores/etcd/own-membership.ts'
import { CLUSTER_LOG_ID, MEMBERSHIP_ENTRY_NAME } from '../../../packages/manager/src/stores/shared/member.ts'
import { logMemberIdOf } from '../../../packages/manager/src/stores/shared/member-id.ts'
import { createSecret } from '../../cluster/support/cluster-support.ts'
import { stillClock } from '../../raftlog-etcd/etcd-support.ts'

const call = { signal: new AbortController().signal }
const all = { key: '/leastwise/', end: '/leastwise0' }

interface Running {
  readonly engine: LogEngine
  readonly store: ClusterStore
  /** Ends what it does in the background. */
  readonly crash: () => void
}

/** The first manager of a cluster, whose key file outlives it. */
async function setting() {
  const etcd = memoryEtcd({ clock: stillClock() })
  const { identity, nodeId, clusterId, orders } = await createNewCluster(Date.now())
  const key = createMemberKey(systemRandom)
  const member = { id: logMemberIdOf(nodeId, 1), key }
  const log = await createEtcdLog({ etcd: etcd.connect(), clusterId, logId: CLUSTER_LOG_ID, member }, call)
  const own = { number: 1, secretKey: key.secretKey, pin: log.membership.pin, head: log.head }
  const companion = { [MEMBERSHIP_ENTRY_NAME]: await encodeLogMembership(own, clearWrapper) }
  await log.close()
  const path = join(tempDir(), 'node.key')
  const keys: ManagerKeys = createManagerKeys({
    file: await openKeyFile(path),
    wrapper: clearWrapper,
    content: { ...identity, companion },
  })
  const start = async (accepted: number | null = null): Promise<Running> => {
    const bytes = keys.companion(MEMBERSHIP_ENTRY_NAME)!
    const stop = new AbortController()
    const { signal } = stop
    const now = Date.now
    const engine = await openLogAsMember({
      etcd: etcd.connect(),
      clusterId,
      nodeId,
      keys,
      bytes,
      accepted,
      now,
      signal,
    })
    const store = await engine.openStore({ signal, fail: () => undefined })
    return { engine, store, crash: stop.abort.bind(stop) }
  }
  const first = await start()
  await first.store.commit(() => orders)
  const client: EtcdClient = etcd.connect()
  const everything = async () => (await client.range(all, call)).kvs
  const putBack = async (kvs: Awaited<ReturnType<typeof everything>>): Promise<void> => {
    await client.txn({ compare: [], success: [{ kind: 'delete', ...all }] }, call)
    await client.txn({ compare: [], success: kvs.map(({ key: at, value }) => ({ kind: 'put', key: at, value })) }, call)
  }
  return { first, start, everything, putBack, keys }
}

const names = ({ store }: Running): readonly string[] => listSecrets(store.state().secrets).map(({ name }) => name)

it('a manager refuses a rolled-back state log in etcd until the operator accepts that specific rollback', async () => {
  const { first, start, everything, putBack } = await setting()
  const older = await everything()
  await first.store.commit(() => [createSecret('kept')])
  const backup = await everything()
  await first.store.commit(() => [createSecret('lost')])
  await first.engine.close()
  first.crash()
  await putBack(backup)
  const refusal = await start().then(
    () => null,
    (error: unknown) => error,
  )
  expect(refusal).toMatchObject({ code: 'LOG_ROLLED_BACK' })
  expect((refusal as Error).message).toMatch(/--accept-rolled-back-log 1 .*evictions.*lost|lost.*evictions/)
  await expect(start(2)).rejects.toThrowCode('LOG_ROLLED_BACK')
  const again = await start(1)
  expect(names(again)).toEqual(['kept'])
  // Nodes may hold eviction lists with the lost numbers.
  expect(again.store.state().evictions.sequence).toBeGreaterThanOrEqual(2 ** 20)
  await again.store.commit(() => [createSecret('new')])
  await again.engine.close()
  again.crash()
  // The same words are not in the way of this log, and accept no other one.
  const third = await start(1)
  expect(names(third).toSorted()).toEqual(['kept', 'new'])
  await third.engine.close()
  third.crash()
  await putBack(older)
  await expect(start(1)).rejects.toThrow(/--accept-rolled-back-log 2 /)
})

it('a manager that crashed during a data key rotation restarts without operator action', async () => {
  const { first, start, keys } = await setting()
  const before = keys.companion(MEMBERSHIP_ENTRY_NAME)!
  await (first.engine.source as SharedLog).rotateDek({ snapshot: first.store.snapshot })
  first.crash()
  await keys.saveCompanion(MEMBERSHIP_ENTRY_NAME, before)
  const again = await start()
  await again.store.commit(() => [createSecret('after')])
  expect(names(again)).toEqual(['after'])
})
