import { existsSync, rmSync } from 'node:fs'
import { copyData } from '../../../../test/support/copy-data.ts'
import { createEventLaws } from './event-laws.ts'
import { EPOCH, type Failure, type Machine, type Process, type Report } from './machine.ts'
import { BALANCER, type World } from './world.ts'

export const HOUR_MS = 3_600_000
const UNLOCK_KEY = `SWMKEY-1-${Buffer.alloc(32, 7).toString('base64').slice(0, -1)}`

export interface Shape {
  /** `cluster` runs `openManager`, `openNode` and `openAgent`. `blocks` runs `openCa` and the other blocks. */
  readonly kind: 'cluster' | 'blocks'
  /** One manager with a directory, or two replicas with a database. */
  readonly managers: 1 | 2
  /** Whether the replicas of a cluster use the database as a `Store`. */
  readonly onStore?: boolean
  /** Which of the two nodes of the blocks uses `url`. The other one has a transport of its own. */
  readonly withUrl?: 'node1' | 'node2'
}

export interface Member {
  readonly machine: Machine
  readonly role: 'manager' | 'worker' | 'agent'
  readonly options: Record<string, unknown>
  nodeId: string
  isOpen: boolean
  /** The code with which the program has ended. */
  end: Failure | null
  /** Whether a fault allows that the member has to join again. */
  mayLoseIdentity: boolean
  /** Whether the manager was restored in this round of faults, from a backup that lacks this node. */
  isMissingInBackup?: boolean
  /** Whether the operator has approved this node after the manager's backup. */
  isApprovedSinceBackup?: boolean
  /** The end of the newest certificate of a cluster's node. */
  notAfter?: number
  /** Whether the disk was full or restored in this round of faults. */
  hasLostFiles: boolean
  /** Whether a fault is stopping or starting the member. */
  isBusy: boolean
  /** The evicted nodes that this server must refuse. */
  mustRefuse: Set<string>
  /** The proofs that this server has accepted, each with the accepting process. */
  readonly proofs: Map<string, Process | null>
}

export function copyDirectory(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true })
  if (existsSync(from)) copyData(from, to)
}

/** The programs on the machines, and the facts that the laws need. */
export class Fleet {
  readonly managers: Member[] = []
  readonly nodes: Member[] = []
  /** Machines with the key of an evicted node. */
  readonly thieves: Member[] = []
  /** Each id that a node has had. The operator evicts those that no machine has. */
  readonly ids = new Set<string>()
  /** The ids that the operator wants to evict, although a machine has them. */
  readonly stolen = new Set<string>()
  /** The ids whose eviction a manager has confirmed. */
  readonly evicted = new Set<string>()
  /** The ids that a manager has evicted while its clock was right. A report of another eviction may only be named. */
  readonly evictedOnTime = new Set<string>()
  /** The evictions that a restore has lost, and that the operator does not repeat. */
  readonly lostEvictions = new Set<string>()
  /** The ids that the event `identity-duplicated` of the blocks has named. */
  readonly duplicated = new Set<string>()
  /** The names of the faults that have taken effect. */
  readonly faults = new Set<string>()
  /** Whether all calls are also tried during the faults, and twice after them. That doubles the cost of a round. */
  isThorough = false
  rotations = 0
  needsNewRoot = false
  /** Whether a manager was restored in this round of faults. */
  hasLostGrants = false
  /** The largest error of a clock in this round of faults. */
  clockErrorMs = 0
  readonly world: World
  readonly shape: Shape
  readonly outsider: Machine
  readonly #checkEvents: ReturnType<typeof createEventLaws>

  constructor(world: World, shape: Shape) {
    this.world = world
    this.shape = shape
    this.outsider = world.add('outsider')
    this.#checkEvents = createEventLaws(world, this.duplicated)
  }

  get members(): Member[] {
    return [...this.managers, ...this.nodes]
  }

  add(name: string, role: Member['role'], options: Member['options']): Member {
    const machine = this.world.add(name)
    const state = { nodeId: '', isOpen: false, end: null, mayLoseIdentity: false, hasLostFiles: false, isBusy: false }
    const member: Member = { machine, role, options, ...state, mustRefuse: new Set(), proofs: new Map() }
    machine.onReport = (report) => this.#onReport(member, report)
    return member
  }

  #onServed({ machine, mustRefuse, proofs }: Member, nodeId: string, proof?: string): void {
    if (mustRefuse.has(nodeId)) {
      const law = this.lostEvictions.has(nodeId) ? 'lost-eviction' : 'eviction'
      this.world.fail(law, `${machine.name} has served the evicted node ${nodeId}`)
    }
    if (proof === undefined) return
    const law = proofs.get(proof) === machine.process ? 'proof-once' : 'proof-restart'
    if (proofs.has(proof)) this.world.fail(law, `${machine.name} has accepted a proof twice`)
    proofs.set(proof, machine.process)
  }

  /** The outsider sends a server the last proof that it has accepted. The server's report shows a success. */
  async replayProof({ machine, proofs }: Member): Promise<void> {
    const proof = [...proofs.keys()].at(-1)
    if (proof === undefined) return
    const { failure } = await this.world.call(this.outsider, 'replay', machine.address, proof)
    // A refusal for the proof's age says nothing about these laws.
    if (failure?.code.startsWith('PROOF_REPLAYED') === true) this.world.exercised.add('proof-once')
    if (failure?.code.includes('from before the start') === true) this.world.exercised.add('proof-restart')
  }

  #onIdentity(member: Member, nodeId: string): void {
    const { machine, nodeId: former } = member
    if (former !== '' && !member.mayLoseIdentity)
      this.world.check('identity', nodeId === former, `${machine.name} has lost its identity for no cause`)
    if (nodeId === former) return
    this.world.note(machine.name, `is the node ${nodeId}`)
    if (member.role !== 'manager') this.ids.add(nodeId)
    Object.assign(member, { nodeId, mustRefuse: new Set() })
  }

  #onTaskStopped({ machine, nodeId }: Member): void {
    this.world.note(machine.name, 'stops its task')
    const hasCause = this.stolen.has(nodeId) || this.hasLostGrants
    if (!hasCause) this.world.fail('task', `${machine.name} has stopped its task for no cause`)
  }

  #onReport(member: Member, report: Report): void {
    if (report.kind === 'served') this.#onServed(member, report.nodeId, report.proof)
    else if (report.kind === 'for-event-laws') this.#checkEvents(member.machine.name, report.report)
    else if (report.kind === 'ended') this.#end(member, report)
    else if (report.kind === 'asks-for-token') void this.#bringToken(member.machine)
    else if (report.kind === 'task-stopped') this.#onTaskStopped(member)
    else if (report.kind === 'certified') member.notAfter = report.notAfter
    // The manual asks for a correct clock first, and then for another rotation.
    else if (report.kind === 'root-from-future') this.needsNewRoot ||= member.machine.clockOffsetMs === 0
    else this.#onIdentity(member, report.nodeId)
  }

  #end(member: Member, end: Failure): void {
    this.world.note(member.machine.name, `has ended with ${end.code} ${end.message ?? ''}`)
    member.end = end
    // The manual asks for a new token if the certificate of such a node expires before its approval.
    const hasExpired = EPOCH + this.world.now + this.clockErrorMs > (member.notAfter ?? Infinity)
    if (member.isMissingInBackup === true && hasExpired) member.mayLoseIdentity = true
    this.world.kill(member.machine)
  }

  async #bringToken(machine: Machine): Promise<void> {
    const { process } = machine
    const token = await this.invite()
    if (token === undefined) await this.world.sleep(10_000)
    if (machine.process !== process) return
    if (token === undefined) await this.#bringToken(machine)
    else this.world.tell(machine, { kind: 'token', token })
  }

  isUp({ isOpen, machine }: Member): boolean {
    return isOpen && machine.process !== null && !machine.isAsleep
  }

  /** A manager that runs, if there is one. */
  anyManager(): Member {
    const running = this.managers.filter((member) => this.isUp(member))
    return this.world.pick(running.length > 0 ? running : this.managers)
  }

  async invite(): Promise<string | undefined> {
    return (await this.world.call<string>(this.anyManager().machine, 'invite')).value
  }

  async start(member: Member, more = {}): Promise<void> {
    const { machine, role, options } = member
    const program = `${this.shape.kind}.${role === 'manager' ? 'manager' : 'node'}`
    Object.assign(member, { isOpen: false, end: null })
    // The threat model allows a second use of a proof after such a restart.
    const keepsLastProof = options['database'] === undefined && !member.hasLostFiles
    if (this.clockErrorMs > (keepsLastProof ? HOUR_MS / 4 : 0)) member.proofs.clear()
    const { failure } = await this.world.boot(machine, program, { ...options, ...more, directory: machine.directory })
    if (failure === undefined) {
      member.isOpen = true
      void this.replayProof(member)
    } else if (failure.code !== 'OFF') this.#end(member, failure)
  }

  /** Evicts a node. The manager that confirms it must refuse the node from then on. */
  async evict(nodeId: string): Promise<void> {
    const manager = this.anyManager()
    const { failure } = await this.world.call(manager.machine, 'evict', nodeId)
    this.world.note('operator', `evicts ${nodeId} at ${manager.machine.name}: ${failure?.code ?? 'done'}`)
    if (failure === undefined) manager.mustRefuse.add(nodeId)
    if (failure === undefined && this.clockErrorMs === 0) this.evictedOnTime.add(nodeId)
    if (failure === undefined || failure.code === 'NOT_FOUND') this.evicted.add(nodeId)
    // A restored manager cannot evict a node that it does not know. The manual then asks for a new root.
    if (failure?.code === 'NOT_FOUND' && this.stolen.has(nodeId)) this.needsNewRoot = true
  }

  /** Call it at a restore. The operator repeats only the evictions that the manager cannot learn from its nodes. */
  loseEvictions(): void {
    this.lostEvictions.clear()
    for (const id of this.evicted) {
      const isSpread = this.evictedOnTime.has(id) && this.nodes.some(({ mustRefuse }) => mustRefuse.has(id))
      if (this.shape.kind === 'cluster' && isSpread) this.lostEvictions.add(id)
      else this.evicted.delete(id)
    }
  }

  /** Stops all thieves but the newest `kept`. */
  stopThieves(kept = 0): void {
    for (const { machine } of this.thieves.splice(0, this.thieves.length - kept)) this.world.kill(machine)
  }

  async rotateRoot(): Promise<void> {
    this.rotations += 1
    const { failure } = await this.world.call(this.anyManager().machine, 'rotateRoot')
    this.world.note('operator', `rotates the root: ${failure?.code ?? 'begun'}`)
    if (failure === undefined) this.needsNewRoot = false
  }

  /** @param tmpfs - A directory in memory, for the task of the first node of the blocks. */
  async found(tmpfs: string): Promise<void> {
    const { world, shape } = this
    const database = shape.managers === 2 ? world.add('database') : undefined
    if (database !== undefined) await world.boot(database, 'database.database')
    await world.boot(this.outsider, 'outsider.outsider')
    const options = { front: BALANCER, unlockKey: UNLOCK_KEY, database: database?.address, lifetimeMs: HOUR_MS }
    for (let count = 1; count <= shape.managers; count += 1) {
      const manager = this.add(`manager${count}`, 'manager', { ...options, onStore: shape.onStore })
      this.managers.push(manager)
      world.behindBalancer.push(manager.machine)
      await this.start(manager)
    }
    if (shape.kind === 'cluster') {
      await world.call(this.anyManager().machine, 'manager.settings.update', { nodeCertificateLifetimeMs: HOUR_MS })
      const [byUrl, byPort] = [[`http://${BALANCER}/leastwise`], [`${BALANCER}:4242`]]
      this.nodes.push(
        this.add('worker', 'worker', { kind: 'worker', managers: byPort }),
        this.add('agent1', 'agent', { managers: byUrl, asksForTokens: true }),
        this.add('agent2', 'agent', { managers: byPort }),
      )
    } else
      for (const [name, more] of Object.entries({ node1: { tmpfs }, node2: {} })) {
        const kind = name === shape.withUrl ? 'url' : 'own transport'
        this.nodes.push(this.add(name, 'agent', { managers: [BALANCER], kind, ...more }))
      }
    for (const node of this.nodes) {
      node.options['token'] = await this.invite()
      await this.start(node)
    }
  }
}
