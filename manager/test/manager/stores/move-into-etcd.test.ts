import { join } from 'node:path'
import { clearWrapper } from 'leastwise/raftlog'
import { createLog, fileKeyStore, nodeCipherSuite } from 'leastwise/raftlog/node'
import { openMemberKey } from 'leastwise/raftlog-etcd'
import { expect, it } from 'vitest'
import { readAll, utf8 } from '../../../../test/blocks/log/support/log-support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { claimCluster } from '../../../packages/manager/src/stores/etcd/cluster-claim.ts'
import { moveIntoEtcd } from '../../../packages/manager/src/stores/etcd/move-into-etcd.ts'
import { openSharedLog } from '../../../packages/raftlog-etcd/src/open-shared-log.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

const { signal } = new AbortController()

it('an interrupted move of a restored state log into etcd can be retried until the cluster is registered in etcd', async () => {
  const directory = tempDir()
  const place = { directory: join(directory, 'log'), clusterId: 'c1', logId: 'n1' }
  await using source = await createLog({ ...place, keys: fileKeyStore(join(directory, 'keys')), wrapper: clearWrapper })
  for (const each of ['a', 'b', 'c']) await source.append([utf8(each)], { term: 1n })
  await source.saveSnapshot({ index: 2n, term: 1n, data: utf8('two') })
  await source.append([utf8('d')], { term: 2n })
  const cluster = testCluster()
  const etcd = cluster.etcd.connect()
  const move = async () => await moveIntoEtcd(source, { etcd, clusterId: 'c1', nodeId: 'n1', signal })
  // The first one dies before it has claimed the cluster, and takes its box key with it.
  await move()
  const own = await move()
  await claimCluster(etcd, 'c1', { signal })
  await expect(move()).rejects.toThrowCode('CLUSTER_EXISTS')

  const member = { id: 'n1.1', key: openMemberKey(own.secretKey) }
  const parts = { ...cluster.parts('n1.1'), etcd, clusterId: 'c1', logId: 'cluster', suite: nodeCipherSuite, member }
  if (own.pin === null || own.head === null) throw new Error('nothing was remembered')
  const log = await openSharedLog({ ...parts, pin: own.pin, remembered: own.head }, { signal })
  expect(await readAll(log)).toEqual(['3:1:c', '4:2:d'])
  expect((await log.loadSnapshot())?.data).toEqual(utf8('two'))
  expect(log.membership.members).toHaveLength(1)
  await log.close()
})
