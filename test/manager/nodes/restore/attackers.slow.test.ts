import { cpSync, lstatSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from '@leastwise/cluster'
import { openAgent } from '@leastwise/cluster/agent'
import { errorCodeOf, loadCredentials } from '@leastwise/contract'
import {
  addKeyLink,
  createCsr,
  formatCertificateChain,
  issueCertificate,
  parseCertificateChain,
  parseClusterId,
  parseNodeId,
  type Role,
  signEvictionList,
} from '@leastwise/identity/internal'
import {
  systemClock as clock,
  createNodeKey,
  systemDigest as digest,
  exportPrivateKey,
  openKeyFile,
  openSigner,
  systemRandom as random,
  systemVerifier as verifier,
} from '@leastwise/identity/node/parts'
import type { NodeCredentials } from '@leastwise/swarm'
import { createPendingKey, openManagerLink } from '@leastwise/swarm/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { ManagerLink } from '../../../../packages/swarm/src/node/client/manager-link.ts'
import { recoverIdentity } from '../../../../packages/swarm/src/node/client/recover.ts'
import { answerOf, operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster, testNodeId } from '../../../support/test-authority.ts'
import { until } from '../../../support/until.ts'

const DAY_MS = 86_400_000
const { signal } = new AbortController()

/**
 * A manager that runs on an old copy of its disk. Since that copy, `renewed` has renewed, and `joined` has joined. All
 * agents are closed, and the test has their keys and the root's key.
 */
async function openRolledBackCluster() {
  const [root, ca] = [tempDir(), await testCluster()]
  const directory = join(root, 'manager')
  const copy = (from: string, to: string): void => {
    rmSync(to, { recursive: true, force: true })
    cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() })
  }
  const events: string[] = []
  const ownCa = { certificates: ca.root.pem, privateKey: ca.rootKey }
  let manager = await openManager({ directory, listen: '127.0.0.1:0', ownCa })
  const { address: listen, clusterId } = manager
  const keysOf = async (name: string): Promise<NodeCredentials> =>
    (await loadCredentials(await openKeyFile(join(root, name, 'node.key'))))!
  const visit = async (name: string, renews = false): Promise<NodeCredentials> => {
    const seen: string[] = []
    const token = async (): Promise<string> => (await manager.tokens.create({ role: 'worker', zone: 'api' })).token
    const onEvent = ({ event }: { readonly event: string }): number => seen.push(event)
    const agent = await openAgent({ directory: join(root, name), managers: [listen], token, onEvent })
    if (renews) await manager.nodes.renew(agent.id)
    await until('the visit', () => seen.includes(renews ? 'renewed' : 'session'))
    await agent.close()
    return await keysOf(name)
  }
  await visit('renewed')
  const worker = await visit('worker')
  await manager.close()
  copy(directory, join(root, 'old'))
  manager = await openManager({ directory, listen })
  const [renewed, joined] = [await visit('renewed', true), await visit('joined')]
  await manager.close()
  copy(join(root, 'old'), directory)
  manager = await openManager({ directory, listen, onEvent: ({ event }) => void events.push(event) })
  onTestFinished(manager.close)

  const connect = (): ManagerLink => openManagerLink(listen, { kind: 'bundle', trustBundle: worker.trustBundle })
  return {
    manager,
    directory,
    events,
    worker,
    renewed,
    joined,
    connect,
    managerKeys: async () => await keysOf('manager/state'),
    skipFirstSeconds: (): void => {
      const now = performance.now.bind(performance)
      const spy = vi.spyOn(performance, 'now').mockImplementation(() => now() + 10_000)
      onTestFinished(() => spy.mockRestore())
    },
    /** Asks as a returning node, and gives the id in the new certificate or the code of the refusal. */
    ask: async (credentials: NodeCredentials, evictionLists: Uint8Array[] = [], wrap = (link: ManagerLink) => link) => {
      using link = connect()
      const request = { credentials, key: await createPendingKey(), newer: { waits: true, evictionLists } }
      return await recoverIdentity(wrap(link), { ...request, clock, random, signal }).then(
        ({ nodeId }) => nodeId,
        errorCodeOf,
      )
    },
    /** Issues a certificate with the cluster's root, or with another one. */
    forge: async (nodeId: string, role: Role = 'worker', { authority } = ca): Promise<NodeCredentials> => {
      const key = createNodeKey()
      const grant = { nodeId: parseNodeId(nodeId), role, clusterId: parseClusterId(clusterId), lifetimeMs: 30 * DAY_MS }
      const world = { random, now: Date.now(), verifier, digest }
      const certificateChain = formatCertificateChain([
        await issueCertificate(authority, await createCsr(key), grant, world),
      ])
      return { ...worker, nodeId, privateKey: exportPrivateKey(key), certificateChain }
    },
    listThatEvicts: async (nodeId: string, by: NodeCredentials): Promise<Uint8Array> => {
      const at = Math.floor(Date.now() / 1000) * 1000
      const eviction = {
        kind: 'node',
        nodeId: parseNodeId(nodeId),
        reason: 'privilege-withdrawn',
        at,
        until: at + DAY_MS,
      } as const
      const head = { clusterId: parseClusterId(clusterId), sequence: 1, base: 0, issuedAt: at, validUntil: at }
      const signer = { signer: openSigner(by.privateKey), chain: parseCertificateChain(by.certificateChain) }
      return await signEvictionList({ ...head, evictions: [eviction] }, signer)
    },
    /** What a readmission can change. */
    effects: () => ({
      members: manager.nodes.list({ role: 'worker' }).length,
      waiting: manager.nodes.waiting().map(({ id }) => id),
      evicted: manager.nodes.evictions().nodes.map(({ id }) => id),
    }),
  }
}

const NO_EFFECT = { members: 2, waiting: [], evicted: [] }

const publicKeyOf = ({ privateKey }: NodeCredentials): Uint8Array => openSigner(privateKey).publicKey

it('a manager on an old disk notices the rollback from a node, and takes key links after ten seconds', async () => {
  const { ask, renewed, events, skipFirstSeconds } = await openRolledBackCluster()
  const frozen = vi.spyOn(performance, 'now').mockReturnValue(0)
  expect(await ask(renewed).finally(() => frozen.mockRestore())).toBe('RECOVERY_DELAYED')
  skipFirstSeconds()
  expect(await ask(renewed)).toBe(renewed.nodeId)
  expect(events.filter((event) => event === 'rollback-detected')).toHaveLength(1)
})

it('an external attacker with a CA of its own neither returns nor waits, and evicts nobody', async () => {
  const { ask, forge, listThatEvicts, effects, events, worker, manager, skipFirstSeconds } =
    await openRolledBackCluster()
  skipFirstSeconds()
  const other = await testCluster()
  const list = await listThatEvicts(worker.nodeId, await forge(manager.id, 'manager', other))
  expect(await ask(await forge(testNodeId(1), 'worker', other), [list])).toBe('NODE_UNKNOWN')
  expect(await ask(await forge(worker.nodeId, 'worker', other), [list])).toBe('RECOVERY_KEY_SUPERSEDED')
  expect([effects(), events.includes('rollback-detected')]).toEqual([NO_EFFECT, false])
})

it('an internal attacker with the certificates and key links of nodes, but without their keys, gets nothing', async () => {
  const { ask, forge, effects, renewed, joined, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const own = await forge(renewed.nodeId, 'worker', await testCluster())
  for (const { privateKey: _, ...seen } of [renewed, joined])
    expect(await ask({ ...seen, privateKey: own.privateKey })).toBe('RECOVERY_REFUSED')
  expect(await ask({ ...own, keyLinks: renewed.keyLinks! })).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(effects()).toEqual(NO_EFFECT)
})

it('a man in the middle cannot put its own key into the request of a returning node', async () => {
  const { ask, effects, renewed, joined, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const { csr } = await createPendingKey()
  const tampering = (link: ManagerLink): ManagerLink => ({
    ...link,
    recovery: { ...link.recovery, recover: async (request) => await link.recovery.recover({ ...request, csr }) },
  })
  for (const node of [renewed, joined]) expect(await ask(node, [], tampering)).toBe('RECOVERY_REFUSED')
  expect(effects()).toEqual(NO_EFFECT)
})

it('a malicious worker cannot link itself to another id, wait under it, or evict with a list of its own', async () => {
  const { ask, listThatEvicts, effects, worker, renewed, joined, managerKeys, skipFirstSeconds } =
    await openRolledBackCluster()
  skipFirstSeconds()
  const renewal = { ...renewed, former: openSigner(worker.privateKey), nextKey: publicKeyOf(worker) }
  const keyLinks = await addKeyLink(renewed.keyLinks!, renewal)
  const changed = await listThatEvicts(renewed.nodeId, await managerKeys())
  changed[changed.length - 1]! ^= 1
  expect(await ask({ ...worker, nodeId: renewed.nodeId, keyLinks })).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(await ask({ ...worker, nodeId: joined.nodeId })).toBe('NODE_UNKNOWN')
  for (const list of [await listThatEvicts(renewed.nodeId, worker), changed, Uint8Array.of(1, 2, 3)])
    expect(await ask(joined, [list])).toBe('RECOVERY_AWAITS_APPROVAL')
  expect(effects()).toEqual({ ...NO_EFFECT, waiting: [joined.nodeId] })
})

it('a malicious manager with the root key gets no certificate and evicts nobody without an operator', async () => {
  const { ask, forge, listThatEvicts, effects, manager, worker, skipFirstSeconds } = await openRolledBackCluster()
  skipFirstSeconds()
  const list = await listThatEvicts(worker.nodeId, await forge(manager.id, 'manager'))
  expect(await ask(await forge(testNodeId(1), 'manager'), [list])).toBe('NODE_UNKNOWN')
  expect(await ask(await forge(manager.id, 'worker'))).toBe('RECOVERY_KEY_SUPERSEDED')
  // The forged certificate has no zone, so it differs from the record.
  expect(await ask(await forge(worker.nodeId))).toBe('RECOVERY_KEY_SUPERSEDED')
  expect(effects()).toEqual(NO_EFFECT)
  expect(await ask(await forge(testNodeId(2)))).toBe('RECOVERY_AWAITS_APPROVAL')
  expect(effects()).toEqual({ ...NO_EFFECT, waiting: [testNodeId(2)] })
})

it('a list of the recorded manager removes workers and unknown ids, and only names a manager', async () => {
  const { ask, listThatEvicts, effects, manager, managerKeys, worker, joined } = await openRolledBackCluster()
  const keys = await managerKeys()
  const ids = [worker.nodeId, testNodeId(7), manager.id]
  await ask(joined, await Promise.all(ids.map(async (id) => await listThatEvicts(id, keys))))
  expect(effects().evicted.sort()).toEqual(ids.slice(0, 2).sort())
  const warnings = (await manager.status()).cluster?.warnings
  expect(warnings).toContainEqual({ kind: 'removals-reported', count: 1, some: [manager.id] })
})

it('node approve --all takes only unknown ids of its zone, and no id for which two keys ask', async () => {
  const { ask, forge, effects, directory, joined } = await openRolledBackCluster()
  const [plain, twice] = [testNodeId(1), testNodeId(2)]
  for (const node of [joined, await forge(plain), await forge(twice), await forge(twice)]) await ask(node)
  const run = async (...words: string[]) => await operate(['node', ...words, '--data', directory])
  expect((await run('waiting')).stdout).toMatch(
    new RegExp(`${joined.nodeId} .* api +joined\n.*${twice} .* two-keys`, 's'),
  )
  expect(refusalCode(await run('approve', '--all', '--json'))).toBe('USAGE')
  expect(refusalCode(await run('approve', twice, '--json'))).toBe('PEER_DUPLICATED')
  expect(answerOf(await run('approve', '--all', '--zone', ''), String)).toBe(`${plain}  approved\n`)
  expect(answerOf(await run('approve', '--all', '--zone', 'api'), String)).toBe(`${joined.nodeId}  approved\n`)
  expect(effects()).toEqual({ members: 4, waiting: [twice], evicted: [] })
})
