import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import { data, random } from '../../../../test/mistakes/support/logs.ts'
import { createMemberKey } from '../../../packages/raftlog-etcd/src/keys/member-key.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

entry(
  'a log in etcd',
  async ({ watch }) => {
    const cluster = testCluster()
    await using log = watch(await cluster.create('m1'), 'log')
    const snapshot = (index: bigint) => ({ index, term: 1n, data })
    await log.append([data], { term: 1n })
    await log.saveSnapshot(snapshot(1n))
    await log.loadSnapshot()
    await log.installSnapshot(snapshot(5n))
    await log.loadSnapshot()
    await log.membership.admit({ id: 'm2', publicKey: createMemberKey(random).publicKey })
    await log.membership.remove(['m2'], { snapshot })
    await log.rotateDek({ snapshot })
    await using again = await watch(cluster.open, 'open')(
      'm1',
      structuredClone({ pin: log.membership.pin, remembered: log.head }),
    )
    return again.lastIndex
  },
  { logged: { 'log.loadSnapshot result.data': 'asked' } },
)
