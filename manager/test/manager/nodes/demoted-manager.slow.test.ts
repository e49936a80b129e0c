import { createNodeKey, exportPrivateKey, systemDigest } from 'leastwise/identity/node'
import { createCsr, parseNodeId } from 'leastwise/identity/parts'
import { clearWrapper } from 'leastwise/raftlog'
import { createMemberKey } from 'leastwise/raftlog-etcd'
import { systemRandom } from 'leastwise/tokens/node'
import { createId } from 'leastwise/tokens/parts'
import { expect, it, onTestFinished } from 'vitest'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { hashPublicKey } from '../../../../packages/tokens/src/token-hash.ts'
import { demoteNode } from '../../../packages/contract/src/operations/nodes.ts'
import { createCertificateIssuing } from '../../../packages/manager/src/ca/issuing/issuing.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import type { ManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import { createRoleHandlers } from '../../../packages/manager/src/operations/nodes/role-operations.ts'
import type { OperationContext } from '../../../packages/manager/src/operations/operation-context.ts'
import { admitManagers, requestAdmission } from '../../../packages/manager/src/stores/etcd/admission.ts'
import { createEtcdEngine } from '../../../packages/manager/src/stores/etcd/etcd-engine.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { createWriteTurns } from '../../../packages/manager/src/stores/shared/write-turns.ts'
import { callerOf } from '../../cluster/support/handler-caller.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

it('a demoted manager loses access to the shared log, and is not readmitted with its old certificate', async () => {
  const at = Date.now()
  const now = (): number => at
  const stop = new AbortController()
  const { signal } = stop
  onTestFinished(() => {
    stop.abort()
  })
  const cluster = testCluster()
  const log = await cluster.create('m1')
  const store = await openSharedStore(log, { signal, fail: () => undefined })
  const { orders, identity, clusterId, nodeId } = await createNewCluster(at)
  await store.commit(() => orders)

  // Another manager, certified by the root.
  const key = createNodeKey()
  const csr = await createCsr(key)
  const other = parseNodeId(createId(systemRandom))
  const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
  const admit = { type: 'admit', nodeId: other, role: 'manager', csr: csr.pem, publicKeyHash, now: at } as const
  await store.commit(() => [{ part: 'membership', command: admit }])
  await createCertificateIssuing({ store, now, rootSigner: null, signal }).issueNow(other)
  const { certificate } = nodeOf(store.state().membership, other)!
  const own = { privateKey: exportPrivateKey(key), certificateChain: certificate, trustBundle: identity.trustBundle }

  const etcd = cluster.etcd.connect()
  const onAdmitted = (): void => undefined
  void admitManagers({ etcd, log, store, identity: () => identity, now, onAdmitted, signal }).catch(() => undefined)
  const enter = async (number: number, waitMs: number) => {
    const boxKey = createMemberKey(systemRandom).publicKey
    const request = { clusterId, nodeId: other, memberId: `${other}.${number}`, boxKey, at }
    return await requestAdmission({ etcd: cluster.etcd.connect(), identity: own, request, now, waitMs, signal })
  }
  const members = (): readonly string[] => log.membership.members.map(({ id }) => id)
  await enter(1, 60_000)
  expect(members()).toEqual(['m1', `${other}.1`])

  const keys = {
    wrapper: () => clearWrapper,
    saveCompanion: async () => {
      await Promise.resolve()
    },
  } as unknown as ManagerKeys
  const { secretKey } = createMemberKey(systemRandom)
  const member = { nodeId, client: etcd, log, keys, turns: createWriteTurns(etcd, { key: '/turns/', end: '/turns0' }) }
  const engine = createEtcdEngine(member, { number: 1, secretKey, pin: log.membership.pin, head: null })
  const context = {
    nodeId,
    store,
    now,
    engine,
    recheck: () => 0,
    connectionsOf: () => 0,
  } as unknown as OperationContext
  await callerOf(createRoleHandlers(context)).call(demoteNode, { id: other })
  expect(members()).toEqual(['m1'])
  await expect(enter(2, 400)).rejects.toThrowCode('ADMISSION_REFUSED')
  expect(members()).toEqual(['m1'])
})
