// One random history of a pure cluster: what its operator, its machines and the thief of a root do, and what must hold.
import * as id from 'leastwise/identity'
import { createId } from 'leastwise/tokens'
import { expect } from 'vitest'
import { createNodeKey } from '../../../../packages/identity/src/node/signer.ts'
import { systemPorts } from '../../../../packages/identity/src/node/system-ports.ts'
import { Dice } from '../../../support/dice.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { DAY_MS, HOUR_MS, type Machine, newCsr, START, throughJson } from './pure-host.ts'
import { ReplicatedCluster } from './replicated-cluster.ts'

interface Member extends Machine {
  /** The request whose answer it waits for. It repeats that request until an answer arrives. */
  request: id.Csr | null
  /** The ids that were evicted when its last list was signed. */
  knownEvicted: readonly string[]
}

/** A clock that is ahead by less than the rest of a lifetime ends no wait. Nor does one that is ahead by years. */
const CLOCK_ERRORS_MS = [0, 0, 0, -400 * DAY_MS, -DAY_MS, 20 * DAY_MS, 4000 * DAY_MS]

/** Returns the result, or the code of a refusal. Any other error fails the test. */
const orCode = <Result>(work: Promise<Result>): Promise<Result | string> =>
  work.catch((error: unknown) => {
    if (error instanceof id.IdentityError) return error.code
    throw error
  })

export class ClusterHistory {
  readonly log: ReplicatedCluster
  readonly #dice: Dice
  readonly #ports
  readonly #keys = [createNodeKey()]
  readonly #lists: { readonly list: string; readonly evicted: readonly string[] }[] = []
  readonly #evicted: Member[] = []
  #members: Member[] = []
  #now = START

  constructor(seed: number) {
    this.#dice = new Dice(seed, 0)
    this.log = new ReplicatedCluster(this.#dice)
    this.#ports = { ...systemPorts, random: { bytes: seededRandom(seed).bytes }, now: () => this.#now }
  }

  async run(steps: number): Promise<void> {
    const clusterId = createId(this.#ports.random)
    await this.log.commit(await id.issueRoot(this.log.newest, this.#keys, { ...this.#ports, clusterId }))
    this.log.catchUpAll()
    const often = (count: number, action: () => unknown) => Array.from({ length: count }, () => action)
    const actions = [
      ...often(3, () => this.#join()),
      ...often(10, () => this.#members.length > 0 && this.#poll(this.#dice.pick(this.#members))),
      ...often(3, () => this.log.propose({ type: 'finish-rotation', now: this.#wrongNow() })),
      ...often(2, () => this.#rotate()),
      ...often(2, () => this.#forge()),
      () => this.#evict(),
      () => this.#dropRoot(),
      () => this.log.propose({ type: 'prune', now: this.#wrongNow() }),
    ]
    for (let step = 0; step < steps; step += 1) {
      this.#now += this.#dice.below(6 * HOUR_MS)
      await this.#dice.pick(actions)()
      await this.log.deliver()
      await this.#checkSome()
    }
    await this.#settle()
  }

  #wrongNow(): number {
    return this.#now + this.#dice.pick(CLOCK_ERRORS_MS)
  }

  #verify(chain: string, trust: id.ClusterTrust): Promise<id.PeerIdentity | string> {
    // A stale list refuses each worker, which would hide a wrong root or a lost eviction.
    const evictions = { ...trust.evictions, validUntil: this.#now }
    return orCode(id.verifyPeer(chain, { ...this.#ports, ...trust, evictions }))
  }

  async #join(): Promise<void> {
    const grant = { nodeId: createId(this.#ports.random), role: 'worker' } as const
    const command = await id.issueNodeCertificate(this.log.any, this.#keys, await newCsr(), grant, this.#ports)
    this.log.propose(command, async (events) => {
      if (events.length === 0 || this.#dice.oneIn(8)) return
      const { trust, trustBundle } = this.log.newest
      const list = await id.issueEvictionList(this.log.newest, this.#keys, this.#ports)
      const first = await id.verifyEvictionList(list, {
        ...this.#ports,
        clusterId: trust.clusterId,
        roots: trustBundle,
      })
      const machine = { nodeId: grant.nodeId, grant, chain: command.chain, trust: first }
      this.#members.push({ ...machine, request: null, knownEvicted: [] })
    })
  }

  /** Offers a list, which may be from a wrong clock or a repetition of an old one. */
  async #offerList(member: Member, isReliable: boolean): Promise<void> {
    const now = isReliable ? this.#now : this.#wrongNow()
    const list = await id.issueEvictionList(this.log.newest, this.#keys, { now })
    this.#lists.push({ list, evicted: this.#evicted.map(({ nodeId }) => nodeId) })
    const offer = isReliable || !this.#dice.oneIn(4) ? this.#lists.at(-1)! : this.#dice.pick(this.#lists)
    const trust = await orCode(id.verifyEvictionList(offer.list, { ...this.#ports, ...member.trust }))
    if (isReliable) expect(trust).not.toBeTypeOf('string')
    if (typeof trust === 'string') return
    member.trust = throughJson(trust)
    member.knownEvicted = [...member.knownEvicted, ...offer.evicted]
  }

  async #poll(member: Member, isReliable = false): Promise<void> {
    const send = async (command: id.ClusterCommand, onCommit?: () => void): Promise<void> => {
      if (isReliable) await this.log.commit(command, onCommit)
      else this.log.propose(command, onCommit)
    }
    const peer = await id.verifyPeer(member.chain, { ...this.#ports, ...this.log.newest.trust })
    await send({ type: 'confirm', peer, receipt: member.trust.receipt })
    await this.#offerList(member, isReliable)
    const [record] = id.clusterNodes(this.log.newest, { now: this.#now, nodeId: member.nodeId })
    expect(record, 'the record of an honest node').toBeDefined()
    if (!record!.delaysRotation && !this.#dice.oneIn(6)) return

    const request = (member.request ??= await newCsr())
    const state = isReliable ? this.log.newest : this.log.any
    const command = await id.issueNodeCertificate(state, this.#keys, request, peer, this.#ports)
    await send(command, () => {
      if (member.request !== request || (!isReliable && this.#dice.oneIn(4))) return
      member.chain = command.chain
      member.request = null
    })
  }

  #evict(): void {
    if (this.#members.length === 0) return
    const member = this.#dice.pick(this.#members)
    this.log.propose({ type: 'evict', nodeId: member.nodeId, now: this.#wrongNow() }, () => {
      this.#members = this.#members.filter((other) => other !== member)
      this.#evicted.push(member)
    })
  }

  async #rotate(): Promise<void> {
    this.#keys.push(createNodeKey())
    const now = this.#now + this.#dice.pick([0, -HOUR_MS, 6 * DAY_MS])
    const options = { ...this.#ports, now, exposed: this.#dice.oneIn(2) }
    this.log.propose(await id.issueRoot(this.log.any, this.#keys, options))
  }

  /** The nodes that have not confirmed are locked out on purpose. */
  #dropRoot(): void {
    this.log.propose({ type: 'drop-root', root: this.log.any.trustBundle, now: this.#wrongNow() }, (events, before) => {
      if (events.length === 0) return
      const late = id.clusterNodes(before, this.#ports).filter(({ delaysRotation }) => delaysRotation)
      this.#members = this.#members.filter(({ nodeId }) => !late.some((node) => node.nodeId === nodeId))
    })
  }

  /** The thief of the old root signs a certificate for any id, and tries to confirm and to renew with it. */
  async #forge(): Promise<void> {
    const cluster = this.log.newest
    if (!cluster.isRotating || !cluster.history.at(-1)!.followsLeak) return
    const certificate = id.parseCertificate(cluster.trustBundle)
    const signer = this.#keys.find(({ publicKey }) => Buffer.compare(publicKey, certificate.publicKey) === 0)!
    const ids = [...this.#members, ...this.#evicted].map(({ nodeId }) => nodeId)
    const nodeId = this.#dice.pick([...ids, createId(this.#ports.random)])
    const grant = { clusterId: cluster.trust.clusterId, nodeId, role: 'worker', lifetimeMs: DAY_MS } as const
    const authority = await id.openAuthority({ certificate, signer }, this.#ports)
    const forged = await id.issueCertificate(authority, await newCsr(), grant, this.#ports)
    const peer = await this.#verify(forged.pem, cluster.trust)
    if (typeof peer === 'string') return
    const renewal = await id.issueNodeCertificate(cluster, this.#keys, await newCsr(), peer, this.#ports)
    for (const command of [renewal, { type: 'confirm', peer, receipt: renewal.certificate.rootId } as const])
      this.log.propose(command, () => expect.unreachable(`${command.type} has accepted a forged peer`))
  }

  async #checkPair(member: Member, other: Member): Promise<void> {
    for (const trust of [this.log.newest.trust, other.trust])
      expect(await this.#verify(member.chain, trust), 'an honest node').toMatchObject({ nodeId: member.nodeId })
  }

  async #checkEvicted({ nodeId, chain, grant }: Member, other: Member | undefined): Promise<void> {
    const trusts = other?.knownEvicted.includes(nodeId) === true ? [other.trust] : []
    for (const trust of [this.log.newest.trust, ...trusts])
      expect(await this.#verify(chain, trust), 'an evicted node').toBeOneOf(['PEER_EVICTED', 'PEER_UNTRUSTED'])
    const join = await orCode(id.issueNodeCertificate(this.log.any, this.#keys, await newCsr(), grant, this.#ports))
    if (typeof join !== 'string') this.log.propose(join, () => expect.unreachable('an evicted node has joined again'))
  }

  async #checkSome(): Promise<void> {
    const dice = this.#dice
    if (this.#members.length > 0) await this.#checkPair(dice.pick(this.#members), dice.pick(this.#members))
    if (this.#evicted.length > 0 && dice.oneIn(3))
      await this.#checkEvicted(dice.pick(this.#evicted), dice.pick(this.#members))
  }

  /** The network heals. The operator evicts the records without a machine, and the last rotation must finish. */
  async #settle(): Promise<void> {
    for (const { nodeId } of id.clusterNodes(this.log.newest, this.#ports))
      if (!this.#members.some((member) => member.nodeId === nodeId))
        await this.log.commit({ type: 'evict', nodeId, now: this.#now })
    for (const _round of [1, 2]) for (const member of this.#members) await this.#poll(member, true)
    await this.log.commit({ type: 'finish-rotation', now: this.#now })
    expect(this.log.newest.isRotating).toBe(false)
    for (const member of this.#members) {
      await this.#poll(member, true)
      for (const other of this.#members) await this.#checkPair(other, member)
      for (const evicted of this.#evicted) await this.#checkEvicted(evicted, member)
    }
    this.log.catchUpAll()
    for (const { state } of this.log.replicas) expect(state).toStrictEqual(this.log.newest)
  }
}
