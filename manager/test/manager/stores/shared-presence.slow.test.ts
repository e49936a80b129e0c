import {
  createNodeKey,
  exportPrivateKey,
  openSigner,
  systemDigest,
  systemRandom,
  systemVerifier,
} from 'leastwise/identity/node'
import {
  createCsr,
  formatCertificateChain,
  issueCertificate,
  openAuthority,
  parseCertificate,
  parseClusterId,
  parseNodeId,
  type Role,
} from 'leastwise/identity/parts'
import type { EtcdClient } from 'leastwise/raftlog-etcd'
import { createId } from 'leastwise/tokens/parts'
import { expect, it } from 'vitest'
import { hashPublicKey } from '../../../../packages/tokens/src/token-hash.ts'
import { VERSION } from '../../../packages/contract/src/system/version.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import type { ManagerIdentity } from '../../../packages/manager/src/keys/manager-keys.ts'
import { signStatement } from '../../../packages/manager/src/keys/signed-statements.ts'
import { requireFoundedAuthority } from '../../../packages/manager/src/state/founded-cluster.ts'
import {
  createPresenceTracker,
  type PresenceTracker,
} from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import type { ClusterStore } from '../../../packages/manager/src/state/store.ts'
import { encodeSignedStatement } from '../../../packages/manager/src/stores/etcd/admission-statement.ts'
import {
  decodePresence,
  encodePresence,
  type PresenceStatement,
} from '../../../packages/manager/src/stores/etcd/presence-statement.ts'
import { publishPresence, receivePresence } from '../../../packages/manager/src/stores/etcd/shared-presence.ts'
import { MAX_PRESENCE_BYTES, PRESENCE_TTL_MS } from '../../../packages/manager/src/stores/shared/presence-limits.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { stillClock, testCluster } from '../../raftlog-etcd/etcd-support.ts'

interface Node {
  readonly nodeId: string
  readonly identity: ManagerIdentity
}

interface Setting {
  readonly clusterId: string
  readonly first: Node
  readonly etcd: EtcdClient
  readonly store: ClusterStore
  readonly clock: ReturnType<typeof stillClock>
  readonly stop: AbortController
  /** Hears as the first manager. */
  readonly board: PresenceTracker
  /** One more node of the cluster. */
  readonly admit: (role: Role) => Promise<Node>
  readonly put: (managerId: string, value: Uint8Array) => Promise<void>
  /** Resolves when everything that was put before has been heard. */
  readonly heard: () => Promise<void>
}

async function setting(): Promise<Setting> {
  const cluster = testCluster()
  const log = await cluster.create('m1')
  const clock = stillClock()
  const stop = new AbortController()
  const { signal } = stop
  const store = await openSharedStore(log, { signal, fail: () => undefined })
  const { orders, identity, clusterId, nodeId } = await createNewCluster(clock.now())
  await store.commit(() => orders)
  const etcd = cluster.etcd.connect()
  const board = createPresenceTracker()
  const heardAs = { etcd, nodeId, store, identity: () => identity, presence: board, clock, signal }
  void receivePresence({ ...heardAs, holder: '1', onRival: () => undefined }).catch(() => undefined)
  const put = async (managerId: string, value: Uint8Array): Promise<void> => {
    const key = `/leastwise-orchestrator/${clusterId}/present/${managerId}`
    await etcd.txn({ compare: [], success: [{ kind: 'put', key, value }] }, { signal })
  }
  const admit = async (role: Role): Promise<Node> => {
    const [root] = requireFoundedAuthority(store.state()).roots
    const now = clock.now()
    const tools = { now, random: systemRandom, verifier: systemVerifier, digest: systemDigest }
    const parts = { certificate: parseCertificate(root.certificate), signer: openSigner(root.privateKey!) }
    const key = createNodeKey()
    const csr = await createCsr(key)
    const id = parseNodeId(createId(systemRandom))
    const grant = { nodeId: id, clusterId: parseClusterId(clusterId), role, lifetimeMs: 90 * 86_400_000 }
    const leaf = await issueCertificate(await openAuthority(parts, tools), csr, grant, tools)
    const certificateChain = formatCertificateChain([leaf])
    const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
    const { serial, notAfter } = leaf
    const recorded = { nodeId: id, csr: csr.pem, certificate: certificateChain, serial, notAfter }
    await store.commit(() => [
      { part: 'membership', command: { type: 'admit', nodeId: id, role, csr: csr.pem, publicKeyHash, now } },
      { part: 'membership', command: { type: 'record-certificate', ...recorded } },
    ])
    const { trustBundle } = identity
    return { nodeId: id, identity: { privateKey: exportPrivateKey(key), certificateChain, trustBundle } }
  }
  let marks = 0
  const last = await admit('manager')
  const heard = async (): Promise<void> => {
    marks += 1
    const mark = `mark-${marks}`
    const statement = { clusterId, managerId: last.nodeId, nodes: [mark], at: clock.now() + marks }
    await put(last.nodeId, encodeSignedStatement(signStatement(encodePresence(statement), last.identity)))
    while (board.get(mark) !== 'ready') await new Promise<void>((resolve) => setImmediate(resolve))
  }
  return { clusterId, first: { nodeId, identity }, etcd, store, clock, stop, board, admit, put, heard }
}

it('a manager learns which nodes are connected to other managers, and forgets the nodes of a stopped manager', async () => {
  const { etcd, store, clock, stop, board, admit, heard } = await setting()
  const second = await admit('manager')
  const there = createPresenceTracker()
  const goes = new AbortController()
  const telling = publishPresence({
    ...{ etcd, nodeId: second.nodeId, store, clock },
    identity: () => second.identity,
    presence: there,
    signal: goes.signal,
    holder: '2',
    onRival: () => undefined,
  })
  const seen = async (nodeId: string, presence: string | undefined): Promise<void> => {
    while (board.get(nodeId) !== presence) await new Promise<void>((resolve) => setImmediate(resolve))
  }
  await seen(second.nodeId, 'ready')
  expect(board.versionOf(second.nodeId)).toBe(VERSION)
  there.set('w1', 'ready')
  await seen('w1', 'ready')
  there.set('w1', 'disconnected')
  there.set('w2', 'ready')
  await seen('w2', 'ready')
  there.named('w2', 'host-2')
  while (board.seen('w2').host === null) await new Promise<void>((resolve) => setImmediate(resolve))
  expect(board.seen('w2')).toEqual({ host: 'host-2', heardAt: null })
  expect(board.get('w1')).toBeUndefined()
  // What this manager has seen itself stays, whatever the others say.
  board.set('w2', 'down')
  expect(board.get('w2')).toBe('ready')
  goes.abort()
  await expect(telling).rejects.toBeDefined()
  await heard()
  expect([board.get('w2'), board.get(second.nodeId)]).toEqual(['down', undefined])
  expect(board.versionOf(second.nodeId)).toBeNull()
  expect(board.seen('w2')).toEqual({ host: 'host-2', heardAt: expect.any(Number) as number })
  stop.abort()
})

it("a manager reads the list of connected nodes from a presence message, even if the message's version is missing or invalid", () => {
  const statement = { clusterId: 'c', managerId: 'm', nodes: ['w1'], at: 1 }
  expect(decodePresence(encodePresence({ ...statement, version: '1.2.3-rc.1' }))?.version).toBe('1.2.3-rc.1')
  for (const version of [undefined, 3, '', '1 2', '\u001b[2J', '1'.repeat(65)])
    expect(decodePresence(encodePresence({ ...statement, version } as PresenceStatement))).toStrictEqual(statement)
})

it('a presence message is accepted only if it is recent, not replayed, and signed by the sending manager', async () => {
  const { clusterId, clock, stop, board, admit, put, heard, first } = await setting()
  const second = await admit('manager')
  const worker = await admit('worker')
  const stranger = await createNewCluster(clock.now())
  const evil = 'an evil claim'
  const now = clock.now()
  const claim = { clusterId, managerId: second.nodeId, nodes: [evil], at: now }
  const by = (identity: ManagerIdentity, statement: PresenceStatement = claim): Uint8Array =>
    encodeSignedStatement(signStatement(encodePresence(statement), identity))
  const DAY_MS = 86_400_000
  for (const [at, value] of [
    [second.nodeId, by(worker.identity)],
    [worker.nodeId, by(worker.identity, { ...claim, managerId: worker.nodeId })],
    [second.nodeId, by(stranger.identity)],
    [stranger.nodeId, by(stranger.identity, { ...claim, managerId: stranger.nodeId })],
    [second.nodeId, by(first.identity)],
    [worker.nodeId, by(second.identity)],
    [second.nodeId, by(second.identity, { ...claim, clusterId: stranger.clusterId })],
    [second.nodeId, by(second.identity, { ...claim, at: now - DAY_MS })],
    [second.nodeId, by(second.identity, { ...claim, at: now + DAY_MS })],
    [second.nodeId, new TextEncoder().encode('garbage')],
    [second.nodeId, new Uint8Array(MAX_PRESENCE_BYTES + 1)],
    // What it says of itself it knows better.
    [first.nodeId, by(first.identity, { ...claim, managerId: first.nodeId })],
  ] as const)
    await put(at, value)
  await heard()
  expect(board.get(evil)).toBeUndefined()

  await put(second.nodeId, by(second.identity, { ...claim, nodes: ['w1'], at: now + 5 }))
  await put(second.nodeId, by(second.identity, { ...claim, at: now + 4 }))
  await heard()
  expect([board.get('w1'), board.get(evil)]).toEqual(['ready', undefined])
  stop.abort()
})

it('two processes with the same manager identity detect each other, and agree on which process started first', async () => {
  const { etcd, store, clock, stop, admit, heard } = await setting()
  const { nodeId, identity } = await admit('manager')
  const { signal } = stop
  const said: string[] = []
  const begin = (holder: string): void => {
    const onRival = (wasFirst: boolean): void => {
      said.push(`${holder} hears of one that came ${wasFirst ? 'before' : 'after'} it`)
    }
    const parts = { etcd, nodeId, store, clock, signal, holder, onRival }
    const both = { ...parts, identity: () => identity, presence: createPresenceTracker() }
    void receivePresence(both).catch(() => undefined)
    void publishPresence(both).catch(() => undefined)
  }
  begin('first')
  for (let turn = 0; turn < 3; turn += 1) await heard()
  expect(said).toEqual([])
  begin('second')
  while (said.length < 2) await new Promise<void>((resolve) => setImmediate(resolve))
  expect(new Set(said)).toEqual(
    new Set(['first hears of one that came after it', 'second hears of one that came before it']),
  )
  stop.abort()
})

it('a presence message is unchanged after encoding and decoding, and invalid bytes decode to null', () => {
  const statement = { clusterId: 'c', managerId: 'm', nodes: ['a', 'b'], at: 7 }
  const bytes = encodePresence(statement)
  expect(decodePresence(bytes)).toEqual(statement)
  for (let length = 0; length < bytes.length; length += 1) expect(decodePresence(bytes.subarray(0, length))).toBeNull()
  for (const text of ['', 'null', '7', '[]', '["leastwise-orchestrator presence v1",null]', '{"nodes":[]}'])
    expect(decodePresence(new TextEncoder().encode(text))).toBeNull()
  expect(decodePresence(encodePresence({ ...statement, nodes: [7 as never] }))).toBeNull()
  expect(decodePresence(encodePresence({ ...statement, at: 0.5 }))).toBeNull()
})

it('after an etcd outage, a manager treats its list of connected nodes as outdated until the other managers have had time to report', async () => {
  const { first, etcd, store, clock, stop } = await setting()
  let aheadMs = 0
  const presence = createPresenceTracker(() => clock.now() + aheadMs)
  const hearing = {
    ...{ nodeId: first.nodeId, identity: () => first.identity, store, presence, clock, signal: stop.signal },
    ...{ holder: '1', onRival: () => undefined },
  }
  const away = { ...etcd, range: async () => await Promise.reject(new Error('etcd is away')) }
  expect(presence.isCurrent()).toBe(true)
  await expect(receivePresence({ ...hearing, etcd: away })).rejects.toThrow('etcd is away')
  aheadMs = PRESENCE_TTL_MS
  expect(presence.isCurrent()).toBe(false)
  void receivePresence({ ...hearing, etcd }).catch(() => undefined)
  await expect.poll(presence.isCurrent, { timeout: 30_000 }).toBe(true)
  aheadMs = PRESENCE_TTL_MS - 1
  expect(presence.isCurrent()).toBe(false)
  stop.abort()
})

it('a manager that starts late learns of one that has been idle for an hour', async () => {
  const { etcd, store, clock, stop, admit, board } = await setting()
  const { signal } = stop
  const begin = ({ nodeId, identity }: Node): PresenceTracker => {
    const presence = createPresenceTracker()
    const parts = { etcd, nodeId, store, presence, signal, clock, identity: () => identity }
    for (const run of [receivePresence, publishPresence])
      void run({ ...parts, holder: nodeId, onRival: () => undefined }).catch(() => undefined)
    return presence
  }
  const [idle, late] = [await admit('manager'), await admit('manager')]
  begin(idle)
  await expect.poll(() => board.get(idle.nodeId), { timeout: 30_000 }).toBe('ready')
  clock.pass(3_600_000)
  const presence = begin(late)
  await expect.poll(() => presence.get(idle.nodeId), { timeout: 30_000 }).toBe('ready')
  stop.abort()
})
