// A host of the pure functions with one state and a clock that the test moves. Each command and event passes through JSON.
import * as id from 'leastwise/identity'
import { createId } from 'leastwise/tokens'
import { createNodeKey } from '../../../../packages/identity/src/node/signer.ts'
import { systemPorts } from '../../../../packages/identity/src/node/system-ports.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
export const START = Date.UTC(2030, 0, 1)

export const { initial, decide, evolve } = id.clusterRegistry
export const throughJson = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value)) as Value
export const newId = (): string => createId(systemPorts.random)
export const newCsr = (): Promise<id.Csr> => id.createCsr(createNodeKey())

export interface Machine {
  readonly nodeId: string
  readonly grant: id.NodeCertificateGrant
  chain: string
  trust: id.ReceivedTrust
}

export class PureHost {
  readonly clusterId = newId()
  readonly keys: id.Signer[] = [createNodeKey()]
  readonly ports = { ...systemPorts, now: (): number => this.now }
  readonly events: id.ClusterEvent[] = []
  now = START
  cluster = initial

  static async found(now = START): Promise<PureHost> {
    const host = new PureHost()
    host.now = now
    host.run(await id.issueRoot(initial, host.keys, { ...host.ports, clusterId: host.clusterId }))
    return host
  }

  /** Enters the registry with a root that has signed certificates before. */
  static async enter(unrecordedUntil: number): Promise<PureHost> {
    const host = new PureHost()
    const { pem: root } = await id.selfSignedRoot(host.keys[0]!, host.ports)
    const options = { ...host.ports, clusterId: host.clusterId, root, unrecordedUntil }
    host.run(await id.issueRoot(initial, host.keys, options))
    return host
  }

  run(command: id.ClusterCommand): readonly id.ClusterEvent[] {
    const events = throughJson(decide(this.cluster, throughJson(command)))
    this.cluster = throughJson(events.reduce(evolve, this.cluster))
    this.events.push(...events)
    return events
  }

  async sign(grant: id.NodeCertificateGrant, csr?: id.Csr): Promise<id.RecordCertificate> {
    return await id.issueNodeCertificate(this.cluster, this.keys, csr ?? (await newCsr()), grant, this.ports)
  }

  async certify(grant: id.NodeCertificateGrant, csr?: id.Csr): Promise<string> {
    const command = await this.sign(grant, csr)
    this.run(command)
    return command.chain
  }

  async join(terms: Partial<id.NodeCertificateGrant> = {}): Promise<Machine> {
    const grant = { nodeId: newId(), role: 'worker', ...terms } as const
    const chain = await this.certify(grant)
    const first = { ...this.ports, clusterId: this.clusterId, roots: this.cluster.trustBundle }
    return { nodeId: grant.nodeId, grant, chain, trust: await id.verifyEvictionList(await this.list(), first) }
  }

  /** Signs with the key of the current root, past the registry. */
  async signOutside(grant: Pick<id.NodeCertificateGrant, 'nodeId' | 'role'>): Promise<string> {
    const certificate = this.cluster.trustBundle
    const signer = this.keys.at(this.cluster.isRotating ? -2 : -1)!
    const authority = await id.openAuthority({ certificate, signer }, this.ports)
    const terms = { ...grant, clusterId: this.clusterId, lifetimeMs: 30 * DAY_MS }
    return (await id.issueCertificate(authority, await newCsr(), terms, this.ports)).pem
  }

  verify(chain: string, trust: id.ClusterTrust = this.cluster.trust): Promise<id.PeerIdentity> {
    return id.verifyPeer(chain, { ...this.ports, ...trust })
  }

  list(): Promise<string> {
    return id.issueEvictionList(this.cluster, this.keys, this.ports)
  }

  async take(machine: Machine, list?: string): Promise<void> {
    const trust = await id.verifyEvictionList(list ?? (await this.list()), { ...this.ports, ...machine.trust })
    machine.trust = throughJson(trust)
  }

  async renew(machine: Machine): Promise<void> {
    machine.chain = await this.certify(await this.verify(machine.chain))
  }

  async confirm({ chain, trust }: Pick<Machine, 'chain' | 'trust'>): Promise<readonly id.ClusterEvent[]> {
    return this.run({ type: 'confirm', peer: await this.verify(chain), receipt: trust.receipt })
  }

  /** Takes the new root, renews under it, and confirms it. */
  async follow(machine: Machine): Promise<void> {
    await this.take(machine)
    await this.renew(machine)
    await this.confirm(machine)
  }

  async rotate(options: Partial<id.IssueRootOptions> = {}): Promise<id.AddRoot> {
    this.keys.push(createNodeKey())
    const command = await id.issueRoot(this.cluster, this.keys, { ...this.ports, ...options })
    this.run(command)
    return command
  }

  finish(): readonly id.ClusterEvent[] {
    return this.run({ type: 'finish-rotation', now: this.now })
  }

  dropRoot(root = this.cluster.trustBundle): readonly id.ClusterEvent[] {
    return this.run({ type: 'drop-root', root, now: this.now })
  }

  evict({ nodeId }: Pick<Machine, 'nodeId'>, now = this.now): readonly id.ClusterEvent[] {
    return this.run({ type: 'evict', nodeId, now })
  }

  prune(now = this.now): readonly id.ClusterEvent[] {
    return this.run({ type: 'prune', now })
  }

  awaited(): readonly string[] {
    const nodes = id.clusterNodes(this.cluster, this.ports)
    return nodes.filter(({ delaysRotation }) => delaysRotation).map(({ nodeId }) => nodeId)
  }

  async service({ nodeId }: Pick<Machine, 'nodeId'>, terms: Partial<id.ServiceCertificateGrant> = {}) {
    const grant = { service: 'web', nodeId, ...terms }
    return await id.issueServiceCertificate(this.cluster, this.keys, await newCsr(), grant, this.ports)
  }
}
