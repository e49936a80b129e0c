import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, loadCredentials } from '@leastwise/contract'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import {
  createCsr,
  formatCertificateChain,
  issueCertificate,
  parseClusterId,
  parseNodeId,
  type Role,
} from 'leastwise/identity'
import {
  systemClock as clock,
  createNodeKey,
  systemDigest as digest,
  exportPrivateKey,
  openKeyFile,
  openSigner,
  systemRandom as random,
  systemVerifier as verifier,
} from 'leastwise/identity/node/parts'
import { signEvictionList } from 'leastwise/identity/parts'
import type { NodeCredentials } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { onTestFinished, vi } from 'vitest'
import { copyData } from '../../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { until } from '../../../../../test/support/until.ts'
import type { ManagerLink } from '../../../../packages/swarm/src/node/client/manager-link.ts'
import { recoverIdentity } from '../../../../packages/swarm/src/node/client/recovery/recover.ts'

const DAY_MS = 86_400_000
const { signal } = new AbortController()

/**
 * A manager that runs on an old copy of its disk. Since that copy, `renewed` has renewed, and `joined` has joined. All
 * agents are closed, and the test has their keys and the root's key.
 */
export async function openRolledBackCluster() {
  const [root, ca] = [tempDir(), await testCluster()]
  const directory = join(root, 'manager')
  const copy = (from: string, to: string): void => {
    rmSync(to, { recursive: true, force: true })
    copyData(from, to)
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
  await manager.secrets.import('db=amber', { grant: { zone: 'api' } })
  await visit('renewed')
  const worker = await visit('worker')
  await manager.close()
  copy(directory, join(root, 'old'))
  manager = await openManager({ directory, listen })
  const [renewed, joined] = [await visit('renewed', true), await visit('joined')]
  await manager.close()
  const stoppedAt = Date.now()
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
    /** Starts the agent that has this directory. */
    start: async (name: string) => {
      const agent = await openAgent({ directory: join(root, name), managers: [listen] })
      onTestFinished(agent.close)
      return agent
    },
    warnings: async () => (await manager.status()).cluster?.warnings ?? [],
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
    /** By default, the removal is from before the manager's start. */
    listThatEvicts: async (nodeId: string, by: NodeCredentials, time = stoppedAt): Promise<Uint8Array> => {
      const at = Math.floor(time / 1000) * 1000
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
      suspended: manager.nodes.list({ state: 'suspended' }).map(({ id }) => id),
      evicted: manager.nodes.evictions().nodes.map(({ id }) => id),
    }),
  }
}
