import { rmSync } from 'node:fs'
import { copyDirectory, type Fleet, HOUR_MS, type Member } from './fleet.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

/** The choices of a scripted fault. A choice that is missing is made at random. */
export interface Plan {
  readonly on?: Member
  /** How long the fault lasts. */
  readonly ms?: number
  readonly clockErrorMs?: number
  /** Whether a node renews at the start of the fault. */
  readonly renews?: boolean
  /** Whether the member restarts on its full disk. */
  readonly restarts?: boolean
  readonly loss?: Machine['lostAnswers']
  readonly changesUntilKill?: number
}

/** A fault or an operator's action. It resolves when the fault has stopped, with `false` if it was not possible. */
type Fault = (fleet: Fleet, plan: Plan) => Promise<unknown>

const [SECOND_MS, MINUTE_MS, DAY_MS] = [1000, 60_000, 24 * HOUR_MS]
const CLOCK_ERRORS_MS = [10 * SECOND_MS, 4 * MINUTE_MS, 20 * MINUTE_MS, 2 * HOUR_MS, 30 * DAY_MS]
const DURATIONS_MS = [2 * SECOND_MS, 20 * SECOND_MS, 20 * SECOND_MS, 2 * MINUTE_MS, 2 * MINUTE_MS, 12 * MINUTE_MS]
/** After this time without an answer, TCP gives a connection up. */
const TCP_PATIENCE_MS = 15 * MINUTE_MS

const inWords = (ms: number): string => `${ms / 1000} s`

/** Returns how long a fault lasts. An expired node of the blocks needs a token if it restarts or misses a rotation. */
function lasting(fleet: Fleet, machine: Machine, fault: string, plan: Plan, choices = DURATIONS_MS): number {
  const ms = plan.ms ?? fleet.world.pick(choices)
  fleet.world.note(machine.name, `${fault}, for ${inWords(ms)}`)
  if (fleet.shape.kind === 'blocks' && ms > 10 * MINUTE_MS) for (const node of fleet.nodes) node.mayLoseIdentity = true
  return ms
}

/** Gives a fault one member for itself, so that no other fault stops or starts that member. */
const onOwn =
  (
    group: 'members' | 'nodes' | 'managers',
    fault: (fleet: Fleet, member: Member, plan: Plan) => Promise<unknown>,
  ): Fault =>
  async (fleet, plan) => {
    const member = plan.on ?? fleet.world.pick(fleet[group])
    if (member.isBusy) return false
    member.isBusy = true
    const result = await fault(fleet, member, plan)
    member.isBusy = false
    return result
  }

async function withWrongClock(fleet: Fleet, { machine }: Member, plan: Plan, begin: () => void): Promise<void> {
  const errorMs = plan.clockErrorMs ?? fleet.world.pick(CLOCK_ERRORS_MS) * fleet.world.pick([-1, 1])
  machine.clockOffsetMs += errorMs
  fleet.clockErrorMs = Math.max(fleet.clockErrorMs, Math.abs(errorMs), Math.abs(machine.clockOffsetMs))
  const ms = lasting(fleet, machine, `has its clock off by ${inWords(errorMs)}`, plan)
  if (fleet.shape.kind === 'blocks' && Math.abs(errorMs) > 10 * MINUTE_MS)
    for (const node of fleet.nodes) node.mayLoseIdentity = true
  begin()
  await fleet.world.sleep(ms)
  machine.clockOffsetMs -= errorMs
  fleet.world.note(machine.name, 'has its clock corrected')
}

async function suspend(world: World, machines: readonly Machine[], ms: number): Promise<void> {
  for (const machine of machines) machine.isAsleep = true
  await world.sleep(ms)
  for (const machine of machines) {
    const { process } = machine
    machine.isAsleep = false
    world.note(machine.name, 'wakes')
    if (process === null) continue
    process.monotonicZero += ms
    if (ms < TCP_PATIENCE_MS) continue
    process.inbox = process.inbox.filter(({ input }) => input.kind !== 'packet' || input.packet.type !== 'connect')
    world.network.resetAll(machine)
  }
}

async function renew(fleet: Fleet, node: Member): Promise<void> {
  fleet.world.note('operator', `renews ${node.machine.name}`)
  if (fleet.shape.kind === 'blocks') await fleet.world.call(node.machine, 'renew')
  else await fleet.world.call(fleet.anyManager().machine, 'manager.nodes.renew', node.nodeId)
}

/** Half of the faults meet a renewal, because a renewal writes to the disk and needs its answer. */
function sometimesRenew(fleet: Fleet, member: Member, { renews }: Plan): void {
  if (!(renews ?? fleet.world.below(2) === 0)) return
  const other = renews === true ? fleet.nodes[0]! : fleet.world.pick(fleet.nodes)
  void renew(fleet, member.role === 'manager' ? other : member)
}

function restart(fleet: Fleet, member: Member): void {
  fleet.world.note(member.machine.name, 'restarts')
  void fleet.start(member)
}

const snapshotOf = ({ machine }: Member): string => `${machine.directory}.snapshot`
const needsBackup = ({ shape }: Fleet, { role }: Member): boolean => role === 'manager' && shape.kind === 'cluster'

/** The ids of the nodes in each manager's backup. */
const idsInBackup = new WeakMap<Member, readonly string[]>()

export async function takeSnapshot(fleet: Fleet, member: Member): Promise<void> {
  idsInBackup.set(member, [...fleet.ids])
  if (member.role === 'manager') for (const node of fleet.nodes) node.isApprovedSinceBackup = false
  fleet.world.note(member.machine.name, 'gets a snapshot')
  if (needsBackup(fleet, member)) await fleet.world.call(member.machine, 'manager.backup', snapshotOf(member))
  else copyDirectory(member.machine.directory, snapshotOf(member))
}

/** Starts a second machine on a copy of a node's directory. */
function startCopy(fleet: Fleet, { machine, role, options }: Member, name: string, more: object): Member {
  const { managers, kind } = options
  const copy = fleet.add(`${name}${fleet.world.machines.length}`, role, { managers, kind, ...more })
  fleet.world.note(copy.machine.name, `starts on a copy of ${machine.name}`)
  copyDirectory(machine.directory, copy.machine.directory)
  void fleet.start(copy)
  return copy
}

export const FAULTS = {
  clockStep: async (fleet, plan) => {
    const member = plan.on ?? fleet.world.pick(fleet.members)
    await withWrongClock(fleet, member, plan, () => sometimesRenew(fleet, member, plan))
  },

  bootWithWrongClock: onOwn('members', async (fleet, member, plan) => {
    await withWrongClock(fleet, member, plan, () => restart(fleet, member))
  }),

  sleep: onOwn('members', async (fleet, { machine }, plan) => {
    await suspend(fleet.world, [machine], lasting(fleet, machine, 'sleeps', plan, [...DURATIONS_MS, 65 * MINUTE_MS]))
  }),

  lostAnswers: async (fleet, plan) => {
    const { world } = fleet
    const member = plan.on ?? world.pick(fleet.members)
    const { machine } = member
    machine.lostAnswers = plan.loss ?? { from: 1 + world.below(5), isSilent: world.below(2) === 0 }
    const ms = lasting(fleet, machine, `loses answers: ${JSON.stringify(machine.lostAnswers)}`, plan)
    sometimesRenew(fleet, member, plan)
    await world.sleep(ms)
    machine.lostAnswers = null
    world.network.resetAll(machine, 'silenced')
  },

  fullDisk: onOwn('members', async (fleet, member, plan) => {
    const fill = (isFull: boolean): void => {
      member.machine.isDiskFull = isFull
      fleet.world.tell(member.machine, { kind: 'disk', state: { isFull } })
    }
    fill(true)
    member.hasLostFiles = true
    const ms = lasting(fleet, member.machine, 'has a full disk', plan)
    if (plan.restarts ?? fleet.world.below(2) === 0) restart(fleet, member)
    else sometimesRenew(fleet, member, plan)
    await fleet.world.sleep(ms)
    fill(false)
  }),

  kill: onOwn('members', async (fleet, member, plan) => {
    const { world } = fleet
    world.tell(member.machine, {
      kind: 'disk',
      state: { changesUntilKill: plan.changesUntilKill ?? 1 + world.below(6) },
    })
    sometimesRenew(fleet, member, plan)
    await world.sleep(plan.changesUntilKill === undefined ? world.pick([3, 8, 15, 6000]) : 6000)
    world.kill(member.machine)
    await world.sleep(lasting(fleet, member.machine, 'is killed', plan))
    restart(fleet, member)
  }),

  snapshot: async (fleet, plan) => {
    const node = plan.on ?? fleet.world.pick(fleet.nodes)
    await takeSnapshot(fleet, node)
    await renew(fleet, node)
  },

  /** The manual promises that a snapshot outlives one root rotation in a cluster, and none with the blocks. */
  restoreNode: onOwn('nodes', async (fleet, node, plan) => {
    if (fleet.rotations > (fleet.shape.kind === 'blocks' ? 0 : 1)) return false
    fleet.world.kill(node.machine)
    await fleet.world.sleep(lasting(fleet, node.machine, 'is restored from its snapshot', plan))
    copyDirectory(snapshotOf(node), node.machine.directory)
    Object.assign(node, { mayLoseIdentity: true, hasLostFiles: true, mustRefuse: new Set() })
    restart(fleet, node)
    return true
  }),

  /** A node cannot tell a lost root from an impostor's. */
  restoreManager: onOwn('managers', async (fleet, manager) => {
    if (fleet.shape.managers > 1 || fleet.rotations > 0 || manager.machine.clockOffsetMs !== 0) return false
    const { machine } = manager
    fleet.world.kill(machine)
    fleet.world.note(machine.name, 'is restored from its backup')
    // A manager that knows too little is no removal. Only a node that can get a token takes a new id by itself.
    for (const node of fleet.nodes) {
      node.isMissingInBackup = idsInBackup.get(manager)?.includes(node.nodeId) !== true
      const needsApproval = node.isMissingInBackup || node.isApprovedSinceBackup === true
      const takesToken = node.options['asksForTokens'] === true && needsApproval
      node.mayLoseIdentity ||= fleet.shape.kind === 'blocks' || takesToken
    }
    Object.assign(manager, { hasLostFiles: true, mustRefuse: new Set() })
    fleet.loseEvictions()
    fleet.hasLostGrants = true
    if (needsBackup(fleet, manager)) rmSync(machine.directory, { recursive: true, force: true })
    else copyDirectory(snapshotOf(manager), machine.directory)
    await fleet.start(manager, { backup: snapshotOf(manager) })
    return true
  }),

  copy: async (fleet, plan) => {
    const node = plan.on ?? fleet.world.pick(fleet.nodes)
    node.mayLoseIdentity = true
    const { machine } = startCopy(fleet, node, 'copy', {})
    await fleet.world.sleep(lasting(fleet, machine, 'runs', plan))
    fleet.world.kill(machine)
  },

  /** In a cluster, the thief stays away from the managers' own ports. So it does not hear of its eviction. */
  theftAndEviction: async (fleet, plan) => {
    const node = plan.on ?? fleet.world.pick(fleet.nodes)
    const { nodeId } = node
    if (!fleet.isUp(node)) return false
    const isCluster = fleet.shape.kind === 'cluster'
    const thief = startCopy(fleet, node, 'thief', isCluster ? { acceptStaleEvictions: true } : { isThief: true })
    thief.machine.allowedPorts = [8080, 8443]
    fleet.thieves.push(thief)
    fleet.stopThieves(2)
    node.mayLoseIdentity = true
    fleet.stolen.add(nodeId)
    await fleet.world.sleep(plan.ms ?? fleet.world.pick([10, 5000]))
    await fleet.evict(nodeId)
    return true
  },

  rotateRoot: async (fleet) => await fleet.rotateRoot(),

  /** All managers of the blocks are off for longer than a certificate lasts. No node may lose its identity. */
  outage: async (fleet) => {
    if (fleet.shape.kind !== 'blocks') return false
    const ms = HOUR_MS + 2 * MINUTE_MS
    for (const { machine } of fleet.managers) {
      fleet.world.kill(machine)
      fleet.world.note(machine.name, `is off, for ${inWords(ms)}`)
    }
    await fleet.world.sleep(ms)
    for (const manager of fleet.managers) restart(fleet, manager)
    return true
  },

  /** The host of all machines sleeps. */
  suspendAll: async (fleet, plan) => {
    const { world, outsider } = fleet
    const choices = [40 * MINUTE_MS, 2 * DAY_MS, 20 * DAY_MS]
    await suspend(world, world.machines, lasting(fleet, outsider, 'sleeps with all other machines', plan, choices))
  },
} satisfies Record<string, Fault>

export type FaultName = keyof typeof FAULTS

export async function cause(fleet: Fleet, name: FaultName, plan: Plan = {}): Promise<void> {
  if ((await FAULTS[name](fleet, plan)) !== false) fleet.faults.add(name)
}
