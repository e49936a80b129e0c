import { openManager, openNode } from '@leastwise/cluster'
import { etcdLog } from '@leastwise/cluster/etcd'
import { startEtcd } from '../../examples/demo/etcd-members.ts'
import { type EngineUnderTest, hostApiContract, severalManagersContract } from '../contract/host-api.ts'
import { etcdOptions } from './support/etcd-options.ts'
import { describePeer, needs } from './support/needs.ts'

async function inEtcd(directory: string): Promise<EngineUnderTest> {
  const { managerArguments, close } = await startEtcd(directory)
  return { openManager, openNode, log: etcdLog(etcdOptions(managerArguments)), close }
}

describePeer('the host API with etcd', needs('etcd'), () => {
  hostApiContract('with its log in etcd', inEtcd)
  severalManagersContract('with their log in etcd', inEtcd)
})
