// The life of a pure cluster: its commands, lists and CRLs at two sizes, and the certificates of its services.
import 'reflect-metadata'
import { ok } from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import * as x509 from '@peculiar/x509'
import * as identity from 'leastwise/identity'
import { createNodeKey, systemPorts as ports } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { createRoot, HOUR_MS, NATIVE, P256, turns } from '../identity/fixture.ts'
import type { Area } from '../row.ts'
import { compare, type Side } from './compare.ts'

const { initial, decide, evolve } = identity.clusterRegistry
type Cluster = typeof initial

const FEW_NODES = 1000
const MANY_NODES = 10_000
/** A cluster has this many members for each evicted node. */
const NODES_PER_EVICTION = 10
const SERVICES = 64

const run = (cluster: Cluster, command: Parameters<typeof decide>[1]): Cluster =>
  decide(cluster, command).reduce(evolve, cluster)

/** Creates a cluster, and returns one call for each job. No call changes that cluster. */
async function createJobs(nodeCount: number) {
  const keys = [createNodeKey()]
  const clusterId = createId(ports.random)
  const csr = await identity.createCsr(createNodeKey())
  let cluster = run(initial, await identity.issueRoot(initial, keys, { ...ports, clusterId }))
  const certify = async (nodeId: string) =>
    await identity.issueNodeCertificate(cluster, keys, csr, { nodeId, role: 'worker' }, ports)

  for (let count = 0; count < nodeCount * (1 + 1 / NODES_PER_EVICTION); count += 1) {
    const nodeId = createId(ports.random)
    cluster = run(cluster, await certify(nodeId))
    if (count >= nodeCount) cluster = run(cluster, { type: 'evict', nodeId, now: Date.now() })
  }
  const nodeId = createId(ports.random)
  const joined = await certify(nodeId)
  cluster = run(cluster, joined)
  const list = await identity.issueEvictionList(cluster, keys, ports)
  const trust = await identity.verifyEvictionList(list, { ...ports, clusterId, roots: cluster.trustBundle })
  const certifyService = async () =>
    await identity.issueServiceCertificate(cluster, keys, csr, { service: 'web', nodeId }, ports)

  const commands: Readonly<Record<string, Side['call']>> = {
    'join a node': async () => run(cluster, await certify(createId(ports.random))),
    'verify and confirm a poll': async () => {
      const peer = await identity.verifyPeer(joined.chain, { ...ports, ...cluster.trust })
      return run(cluster, { type: 'confirm', peer, receipt: trust.receipt })
    },
    'evict a node': () => run(cluster, { type: 'evict', nodeId, now: Date.now() }),
    'issue for a service': certifyService,
  }
  const lists: Readonly<Record<string, Side['call']>> = {
    'issue an eviction list': async () => await identity.issueEvictionList(cluster, keys, ports),
    'verify an eviction list': async () => await identity.verifyEvictionList(list, { ...ports, ...trust }),
    'issue a CRL': async () => await identity.issueCrl(cluster, keys, ports),
    'list the nodes': () => identity.clusterNodes(cluster, ports),
    prune: () => run(cluster, { type: 'prune', now: Date.now() }),
  }
  return { commands, lists, trust, certifyService }
}

/** The library gets its entries ready-made, and writes them without a reason. */
async function libraryCrl(entryCount: number): Promise<Side['call']> {
  const { root, keys } = await createRoot(NATIVE)
  const entries = Array.from({ length: entryCount }, () => ({
    serialNumber: `7f${ports.random.bytes(19).toHex()}`,
    revocationDate: new Date(),
  }))
  const fields = { issuer: root.subject, nextUpdate: new Date(Date.now() + HOUR_MS), entries }
  const signing = { signingKey: keys.privateKey, signingAlgorithm: P256 }
  return async () => (await x509.X509CrlGenerator.create({ ...fields, ...signing }, NATIVE)).toString('pem')
}

export const registry: Area = async function* (effort) {
  const few = await createJobs(FEW_NODES)
  const many = await createJobs(MANY_NODES)
  // A command has the same work at both sizes, and a list has ten times as much.
  for (const [group, atMost] of [['commands', 1.5] as const, ['lists', 15] as const])
    for (const [job, call] of Object.entries(many[group])) {
      const smaller = { name: `among ${FEW_NODES}`, call: few[group][job]!, atMost }
      yield* compare(`${job} among ${MANY_NODES} nodes`, call, [smaller], effort)
    }

  for (const [nodeCount, { lists }] of [[FEW_NODES, few] as const, [MANY_NODES, many] as const]) {
    const entryCount = nodeCount / NODES_PER_EVICTION
    const library = { name: '@peculiar/x509', call: await libraryCrl(entryCount), atMost: 0.33 }
    yield* compare(`issue a CRL with ${entryCount} entries`, lists['issue a CRL']!, [library], effort)
  }

  const services = await Promise.all(Array.from({ length: SERVICES }, many.certifyService))
  const nextChain = turns(services.map(({ chain }) => chain))
  const { serviceRoots } = services[0]!
  const wanted = { ...ports, ...many.trust, serviceRoots, service: 'web' }
  const root = new X509Certificate(serviceRoots)
  const byNode = (): void => {
    const leaf = new X509Certificate(nextChain())
    ok(leaf.checkIssued(root) && leaf.verify(root.publicKey) && Date.parse(leaf.validTo) > Date.now())
    ok(leaf.checkHost('web') !== undefined)
  }
  const ours = async () => await identity.verifyService(nextChain(), wanted)
  yield* compare('verify a service', ours, [{ name: "Node's X509Certificate", call: byNode, atMost: 1 }], effort)
}
