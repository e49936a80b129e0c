import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { etcdClient } from 'leastwise/raftlog-etcd/node'
import { afterAll, beforeAll } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { until } from '../../../../test/support/until.ts'
import { type EtcdMembers, startEtcd } from '../../../examples/demo/etcd-members.ts'
import { type EngineUnderTest, hostApiContract, severalManagersContract } from '../../ports/host-api.ts'
import { etcdOptions } from '../support/etcd-options.ts'

const DELETE_ALL = { compare: [], success: [{ kind: 'delete', key: '/', end: '0' }] } as const

describePeer('the host API with etcd', needs('etcd'), () => {
  let directory: string
  let members: EtcdMembers
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    members = await startEtcd(directory)
  })
  afterAll(async () => {
    await members.close()
    rmSync(directory, { recursive: true, force: true })
  })

  async function emptyEtcd(): Promise<EngineUnderTest> {
    const options = etcdOptions(members.managerArguments)
    await using etcd = etcdClient(options)
    const { signal } = new AbortController()
    await until('an empty etcd', () => etcd.txn(DELETE_ALL, { signal }).catch(() => null))
    return { openManager, openNode, log: etcdLog(options) }
  }

  hostApiContract('with its log in etcd', emptyEtcd)
  severalManagersContract('with their log in etcd', emptyEtcd)
})
