import { createUnlockKey, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { memoryStore, systemClock } from 'leastwise/identity/node'
import { EtcdLogError, memoryEtcd } from 'leastwise/raftlog-etcd'
import { openEtcdLog } from 'leastwise/raftlog-etcd/node'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createEtcdSharedLog } from '../../../packages/manager/src/stores/etcd/etcd-log.ts'
import { createKeyValueClient } from '../../../packages/manager/src/stores/host/key-value-client.ts'
import type { ManagerStore } from '../../../packages/manager/src/stores/host/store-calls.ts'
import { deriveReplicaKey } from '../../../packages/manager/src/stores/replicas/replica-key.ts'

const call = { signal: new AbortController().signal }
const listen = '127.0.0.1:0'
const keyIdOf = (roster: Uint8Array): string => Buffer.from(roster).toString('hex', 10, 26)

it.each(['evict', 'demote', 'rotate'] as const)(
  'the removal of a manager by %s changes the data key, although the manager has taken itself off the list of members',
  async (method) => {
    const log = createEtcdSharedLog(memoryEtcd({ clock: Date }).connect, null)
    await using etcd = log.connect()
    await using first = await openManager({ directory: tempDir(), listen, log })
    const key = `/leastwise/${first.clusterId}/cluster/roster`
    const readRoster = async () => (await etcd.range({ key }, call)).kvs[0]!.value
    const value = await readRoster()
    const { token } = await first.tokens.create({ role: 'manager' })
    const stolen = await openManager({ directory: tempDir(), listen, log, managers: [first.address], token })
    await stolen.close()
    const known = keyIdOf(await readRoster())
    await etcd.txn({ compare: [], success: [{ kind: 'put', key, value }] }, call)

    if (method === 'rotate') {
      // A deadline removes at most a tenth of the nodes.
      for (let count = 0; count < 8; count += 1) {
        const worker = await first.tokens.create({ role: 'worker' })
        const agent = await openAgent({ directory: tempDir(), managers: [first.address], token: worker.token })
        onTestFinished(agent.close)
      }
      await first.root.rotate({ evictAfterMs: 0 })
      await until('the new data key', async () => keyIdOf(await readRoster()) !== known)
    } else await first.nodes[method](stolen.id)
    expect(keyIdOf(await readRoster())).not.toBe(known)
    expect(Buffer.from(await readRoster()).includes(stolen.id)).toBe(false)
  },
)

it('a new unlock key of replicas changes the data key, although a thief has taken the former key off the list of members', async () => {
  const [store, former, next] = [memoryStore(), createUnlockKey(), createUnlockKey()]
  await (await openManager({ store, listen, unlockKey: former })).close()
  await using manager = await openManager({ store, listen, unlockKey: [next, former] })
  await using etcd = createKeyValueClient(store as ManagerStore, systemClock)
  const openWith = async (key: string) =>
    await openEtcdLog({ etcd, clusterId: manager.clusterId, logId: 'cluster', member: deriveReplicaKey(key) }, call)
  await using thief = await openWith(former)
  const snapshot = async () => await Promise.reject(new Error('the replica finishes the change'))
  await expect(thief.membership.remove(deriveReplicaKey(former).id, { snapshot })).rejects.toThrow('the replica')

  await manager.autolock.on({ unlockKey: next })
  await using after = await openWith(next)
  expect(after.membership.pin.generation).toBeGreaterThan(thief.membership.pin.generation)
})

it('replicas keep working when their unlock key is set again', async () => {
  const options = { store: memoryStore(), listen, unlockKey: createUnlockKey() }
  await using first = await openManager(options)
  await using second = await openManager(options)
  await second.autolock.on({ unlockKey: options.unlockKey })
  const { id } = await first.tokens.create({ role: 'worker' })
  await using third = await openManager(options)
  expect(third.tokens.list().map((token) => token.id)).toContain(id)
})

it('a new manager is admitted to the log after its removal has failed', async () => {
  const memory = memoryEtcd({ clock: Date })
  let refused = '/asking/'
  const log = createEtcdSharedLog(() => {
    const etcd = memory.connect()
    const txn: typeof etcd.txn = async (request, options) => {
      if (request.success.some((one) => one.kind === 'put' && one.key.includes(refused)))
        throw new EtcdLogError('ETCD_REFUSED', 'etcd refuses the write')
      return await etcd.txn(request, options)
    }
    return { ...etcd, txn }
  }, null)
  await using first = await openManager({ directory: tempDir(), listen, log })
  const { token } = await first.tokens.create({ role: 'manager' })
  const options = { directory: tempDir(), listen, log, managers: [first.address], token } as const
  await expect(openManager(options)).rejects.toThrowCode('ETCD_REFUSED')
  const { id } = first.nodes.list().find((node) => node.id !== first.id)!
  refused = '/frames/'
  await expect(first.nodes.evict(id)).rejects.toThrowCode('ETCD_REFUSED')
  refused = '/nothing/'

  await using second = await openManager(options)
  expect(second.id).toBe(id)
})
