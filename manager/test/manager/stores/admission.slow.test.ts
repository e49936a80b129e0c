import { parseNodeId } from 'leastwise/identity'
import { createMemberKey, type EtcdClient, EtcdLogError, type SharedLog } from 'leastwise/raftlog-etcd'
import { systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import type { ManagerIdentity } from '../../../packages/manager/src/keys/manager-keys.ts'
import {
  signStatement,
  verifySignedByManagerCertificate,
} from '../../../packages/manager/src/keys/signed-statements.ts'
import type { ClusterStore } from '../../../packages/manager/src/state/store.ts'
import { admitManagers, requestAdmission } from '../../../packages/manager/src/stores/etcd/admission.ts'
import {
  decodeAdmissionAnswer,
  decodeAdmissionRequest,
  decodeSignedStatement,
  encodeAdmissionAnswer,
  encodeAdmissionRequest,
  encodeSignedStatement,
  MAX_ADMISSION_REQUEST_AGE_MS,
} from '../../../packages/manager/src/stores/etcd/admission-statement.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { MAX_MEMBERS } from '../../../packages/raftlog-etcd/src/keys/roster.ts'
import { CLUSTER, testCluster } from '../../raftlog-etcd/etcd-support.ts'
import { useNativeX25519 } from '../../raftlog-etcd/native-x25519.ts'

const NOW = Date.now()
const WAIT_MS = 400

interface Setting {
  readonly etcd: EtcdClient
  readonly log: SharedLog
  readonly store: ClusterStore
  readonly identity: ManagerIdentity
  readonly clusterId: string
  readonly nodeId: string
  readonly admitted: string[]
  readonly stop: AbortController
}

/** A cluster with one manager, which answers those that ask. */
async function setting(): Promise<Setting> {
  const cluster = testCluster()
  const log = await cluster.create('m1')
  const stop = new AbortController()
  const store = await openSharedStore(log, { signal: stop.signal, fail: () => undefined })
  const { orders, identity, clusterId, nodeId } = await createNewCluster(NOW)
  await store.commit(() => orders)
  const admitted: string[] = []
  const etcd = cluster.etcd.connect()
  void admitManagers({
    etcd,
    log,
    store,
    identity: () => identity,
    now: () => NOW,
    onAdmitted: (id) => admitted.push(id),
    signal: stop.signal,
  }).catch(() => undefined)
  return { etcd: cluster.etcd.connect(), log, store, identity, clusterId, nodeId, admitted, stop }
}

const boxKey = (): Uint8Array => createMemberKey(systemRandom).publicKey

const ask = async (
  { etcd, identity, clusterId, nodeId, stop }: Setting,
  more: Partial<{
    identity: ManagerIdentity
    nodeId: string
    clusterId: string
    memberId: string
    at: number
    boxKey: Uint8Array
    waitMs: number
  }> = {},
) =>
  await requestAdmission({
    etcd,
    identity: more.identity ?? identity,
    request: {
      clusterId: more.clusterId ?? clusterId,
      nodeId: more.nodeId ?? nodeId,
      memberId: more.memberId ?? `${more.nodeId ?? nodeId}.7`,
      boxKey: more.boxKey ?? boxKey(),
      at: more.at ?? NOW,
    },
    now: () => NOW,
    waitMs: more.waitMs ?? WAIT_MS,
    signal: stop.signal,
  })

describe('admission of a manager to the shared state log', () => {
  it("a known manager becomes a member of the shared log, and receives the key pin that identifies the log's current data key", async () => {
    const here = await setting()
    const pin = await ask(here)
    expect(pin).toEqual(here.log.membership.pin)
    expect(here.admitted).toEqual([`${here.nodeId}.7`])
    expect(here.log.membership.members.map(({ id }) => id)).toContain(`${here.nodeId}.7`)
    // Nothing of the exchange stays behind.
    const { kvs } = await here.etcd.range(
      { key: '/leastwise-orchestrator/', end: '/leastwise-orchestrator0' },
      here.stop,
    )
    expect(kvs).toEqual([])
    here.stop.abort()
  })

  it('a manager repeats its admission request if etcd fails before the answer arrives', async () => {
    const here = await setting()
    const { etcd } = here
    let silences = 0
    const silent = (): never => {
      silences += 1
      throw new EtcdLogError('ETCD_UNREACHABLE', 'nobody answers')
    }
    const flaky: EtcdClient = {
      ...etcd,
      txn: async (...words) => (silences === 0 ? silent() : await etcd.txn(...words)),
      watch: (...words) => (silences === 1 ? silent() : etcd.watch(...words)),
    }
    expect(await ask({ ...here, etcd: flaky }, { waitMs: 10_000 })).toEqual(here.log.membership.pin)
    expect(silences).toBe(2)
    const dead: EtcdClient = { ...etcd, txn: silent }
    await expect(ask({ ...here, etcd: dead })).rejects.toThrowCode('ETCD_UNREACHABLE')
    here.stop.abort()
  })

  it('refuses an admission request that is too old, or has a wrong node, cluster or member id', async () => {
    const here = await setting()
    const stranger = await createNewCluster(NOW)
    const other = parseNodeId('a'.repeat(25))
    const refused = [
      ask(here, { identity: stranger.identity }),
      ask(here, { identity: stranger.identity, nodeId: stranger.nodeId }),
      ask(here, { nodeId: other }),
      ask(here, { clusterId: stranger.clusterId }),
      ask(here, { at: NOW - MAX_ADMISSION_REQUEST_AGE_MS - 1 }),
      ask(here, { at: NOW + MAX_ADMISSION_REQUEST_AGE_MS + 1 }),
      ask(here, { memberId: `${other}.1` }),
      ask(here, { memberId: here.nodeId }),
    ]
    for (const one of refused) await expect(one).rejects.toThrowCode('ADMISSION_REFUSED')
    expect(here.admitted).toEqual([])
    expect(here.log.membership.members.map(({ id }) => id)).toEqual(['m1'])
    here.stop.abort()
  })

  it('refuses a manager certificate that was issued before the node was demoted', async () => {
    const here = await setting()
    const nodeId = parseNodeId(here.nodeId)
    const setRole = (role: 'manager' | 'worker') =>
      ({ part: 'membership', command: { type: 'set-role', nodeId, role, now: NOW } }) as const
    const other = await createNewCluster(NOW)
    await here.store.commit(() => other.orders.filter(({ part }) => part === 'membership'))
    await here.store.commit(() => [setRole('worker')])
    await expect(ask(here)).rejects.toThrowCode('ADMISSION_REFUSED')
    // A manager again, and this certificate is still from before.
    await here.store.commit(() => [setRole('manager')])
    await expect(ask(here)).rejects.toThrowCode('ADMISSION_REFUSED')
    expect(here.log.membership.members.map(({ id }) => id)).toEqual(['m1'])
    here.stop.abort()
  })

  it("refuses a replayed admission request that would bring back a manager's old encryption key", async () => {
    const here = await setting()
    await ask(here, { memberId: `${here.nodeId}.1` })
    const key = createMemberKey(systemRandom)
    await here.log.membership.admit({ id: `${here.nodeId}.2`, publicKey: key.publicKey })
    const snapshot = here.store.snapshot
    await here.log.membership.remove(`${here.nodeId}.1`, { snapshot })
    await expect(ask(here, { memberId: `${here.nodeId}.1` })).rejects.toThrowCode('ADMISSION_REFUSED')
    expect(here.log.membership.members.map(({ id }) => id)).toEqual(['m1', `${here.nodeId}.2`])
    here.stop.abort()
  })

  it("a repeated admission request returns the log's current key pin, even if the log has a second key for the manager's node id", async () => {
    const here = await setting()
    const own = { memberId: `${here.nodeId}.1`, boxKey: boxKey() }
    await ask(here, own)
    await here.log.membership.admit({ id: `${here.nodeId}.2`, publicKey: boxKey() })
    await here.log.rotateDek({ snapshot: here.store.snapshot })
    expect(await ask(here, own)).toEqual(here.log.membership.pin)
    here.stop.abort()
  })

  it('refuses a new manager while the log has the maximum number of members', async () => {
    useNativeX25519()
    const here = await setting()
    const { membership } = here.log
    for (let count = membership.members.length; count < MAX_MEMBERS; count += 1)
      await membership.admit({ id: `other.${count}`, publicKey: boxKey() })
    await expect(ask(here)).rejects.toThrowCode('ADMISSION_REFUSED')
    await membership.remove('other.1', { snapshot: here.store.snapshot })
    expect(await ask(here, { waitMs: 10_000 })).toEqual(membership.pin)
    here.stop.abort()
  })

  it('the requesting manager accepts an admission answer only if a manager of the same cluster has signed that exact answer', async () => {
    const here = await setting()
    const stranger = await createNewCluster(NOW)
    const key = boxKey()
    const request = {
      clusterId: here.clusterId,
      nodeId: here.nodeId,
      memberId: `${here.nodeId}.1`,
      boxKey: key,
      at: NOW,
    }
    const answer = { ...request, generation: 1, mark: 'f'.repeat(64) }
    const forged = signStatement(encodeAdmissionAnswer(answer), stranger.identity)
    const trust = { trustBundle: here.identity.trustBundle, clusterId: here.clusterId as never, now: NOW }
    expect(await verifySignedByManagerCertificate(forged, trust)).toBeNull()
    const genuine = signStatement(encodeAdmissionAnswer(answer), here.identity)
    expect((await verifySignedByManagerCertificate(genuine, trust))?.nodeId).toBe(here.nodeId)
    for (let bit = 0; bit < 8 * 16; bit += 1) {
      const statement = Uint8Array.from(genuine.statement)
      statement[bit >> 3]! ^= 1 << (bit & 7)
      expect(await verifySignedByManagerCertificate({ ...genuine, statement }, trust)).toBeNull()
    }
    expect(await verifySignedByManagerCertificate({ ...genuine, chain: 'garbage' }, trust)).toBeNull()
    // A request does not pass for an answer, nor the other way round.
    expect(decodeAdmissionAnswer(encodeAdmissionRequest(request))).toBeNull()
    expect(decodeAdmissionRequest(encodeAdmissionAnswer(answer))).toBeNull()
    here.stop.abort()
  })
})

describe('admission messages', () => {
  const request = { clusterId: CLUSTER, nodeId: 'n', memberId: 'n.1', boxKey: new Uint8Array(32).fill(3), at: NOW }

  it('an admission message is unchanged after encoding and decoding', () => {
    expect(decodeAdmissionRequest(encodeAdmissionRequest(request))).toEqual(request)
    const record = { statement: encodeAdmissionRequest(request), signature: new Uint8Array([1, 2]), chain: 'pem' }
    expect(decodeSignedStatement(encodeSignedStatement(record))).toEqual(record)
  })

  it('a truncated, malformed or oversized admission message decodes to null', () => {
    const bytes = encodeAdmissionRequest(request)
    for (let length = 0; length < bytes.length; length += 1)
      expect(decodeAdmissionRequest(bytes.subarray(0, length))).toBeNull()
    for (const text of ['', 'null', '[]', '{}', '7', '["x",{}]', '{"statement":1}', '\u0000']) {
      const other = new TextEncoder().encode(text)
      expect([decodeAdmissionRequest(other), decodeAdmissionAnswer(other), decodeSignedStatement(other)]).toEqual([
        null,
        null,
        null,
      ])
    }
    expect(decodeSignedStatement(new TextEncoder().encode(`{"chain":"${'x'.repeat(70_000)}"}`))).toBeNull()
    expect(decodeAdmissionRequest(encodeAdmissionRequest({ ...request, boxKey: new Uint8Array(31) }))).toBeNull()
  })
})
