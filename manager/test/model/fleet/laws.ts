import { rmSync } from 'node:fs'
import type { ManagerStatus } from 'leastwise'
import type { Fleet, Member } from './fleet.ts'

/** When the faults have stopped, or the operator has applied a remedy, each member works again within this time. */
const RECOVERY_MS = 180_000
/** `status` may be healthy for this long while a member does not work. */
const STATUS_DELAY_MS = 90_000
/** When all has worked for this long, each server has heard of each eviction. A node of the blocks asks each minute. */
const QUIET_MS = { cluster: 45_000, blocks: 65_000 }
const RETRY_MS = 25_000
const MOST_REMEDIES = 8
/** The warnings that ask the operator to decide on nodes. */
const ASKING_WARNINGS = ['nodes-waiting', 'nodes-duplicated', 'removals-reported']

/** The codes with which a program may end, and the remedy that the manual gives for each. */
const REMEDIES: Record<string, 'restart' | 'join again'> = {
  evicted: 'join again',
  PEER_EVICTED: 'join again',
  PEER_UNTRUSTED: 'join again',
  NODE_EVICTED: 'join again',
  IDENTITY_EXPIRED: 'join again',
  IDENTITY_LOST: 'join again',
  RECOVERY_KEY_SUPERSEDED: 'join again',
  JOIN_TOKEN_REJECTED: 'join again',
  TOKEN_NEEDED: 'join again',
  CA_DIGEST_MISMATCH: 'join again',
  CERT_HAS_EXPIRED: 'restart',
  MANAGER_UNTRUSTED: 'restart',
  MANAGER_UNREACHABLE: 'restart',
  TRUST_BUNDLE_ROOT_INVALID: 'restart',
  DISK_FULL: 'restart',
  ETCD_UNREACHABLE: 'restart',
}

/** Makes the calls of a node, and returns those that failed. */
async function tryCalls(fleet: Fleet, node: Member): Promise<string[]> {
  const { world, shape } = fleet
  const ways = shape.kind === 'cluster' ? ['callWithProof', 'callWithTls'] : ['callWithTls']
  const neighbour = fleet.nodes[(fleet.nodes.indexOf(node) + 1) % fleet.nodes.length]!
  const others = fleet.thieves.includes(node) ? fleet.nodes : [neighbour]
  const servers = [...fleet.managers, ...others].filter((server) => fleet.isUp(server))
  const calls = servers.flatMap(({ machine, role, mustRefuse }) =>
    ways.map(async (way) => {
      const { failure } = await world.call(node.machine, way, machine.address, role === 'manager' ? role : 'worker')
      // A refusal for another cause, such as an expiry, says nothing about the eviction.
      if (mustRefuse.has(node.nodeId) && failure?.code.includes('EVICTED') === true)
        world.exercised.add(role === 'manager' && fleet.lostEvictions.has(node.nodeId) ? 'lost-eviction' : 'eviction')
      return failure && `${node.machine.name} ${way} ${machine.name}: ${failure.code}`
    }),
  )
  return (await Promise.all(calls)).filter((failure) => failure !== undefined)
}

async function replayProofs(fleet: Fleet): Promise<void> {
  await Promise.all(fleet.members.map(async (member) => await fleet.replayProof(member)))
}

/** The attackers try their keys and the newest proofs. The servers' reports show a success. */
export async function attack(fleet: Fleet): Promise<void> {
  const thieves = fleet.thieves.filter((thief) => fleet.isUp(thief))
  await Promise.all([replayProofs(fleet), ...thieves.map(async (thief) => await tryCalls(fleet, thief))])
}

/** Gives the task of a node of the blocks a new value, and looks at its file. Returns what does not work. */
async function trySecret(fleet: Fleet, { machine, nodeId }: Member): Promise<string[]> {
  const { world } = fleet
  const given = world.now
  const { failure } = await world.call(fleet.anyManager().machine, 'giveSecret', nodeId, String(given))
  if (failure !== undefined) return [`a secret: ${failure.code}`]
  for (const pauseMs of [500, 1000, 4000]) {
    await world.sleep(pauseMs)
    // Another probe may have given a later value.
    if (Number((await world.call<string>(machine, 'readSecret')).value) >= given) {
      world.exercised.add('task')
      return []
    }
  }
  return [`the task of ${machine.name} lacks the new value of its secret`]
}

/** Each node calls the managers and the next node, and the worker runs a task. Returns what does not work. */
export async function probe(fleet: Fleet): Promise<string[]> {
  const nodes = fleet.nodes.filter((node) => fleet.isUp(node))
  const tasks = nodes
    .filter(({ role }) => role === 'worker')
    .map(async ({ nodeId }) => {
      const { failure } = await fleet.world.call(fleet.anyManager().machine, 'runTask', nodeId)
      return failure === undefined ? [] : [`a task: ${failure.code}`]
    })
  for (const node of nodes) if ('tmpfs' in node.options) tasks.push(trySecret(fleet, node))
  const down = fleet.members.filter((member) => !fleet.isUp(member)).map(({ machine }) => `${machine.name} is not open`)
  const failed = await Promise.all([...tasks, ...nodes.map(async (node) => await tryCalls(fleet, node))])
  return [...down, ...failed.flat()]
}

/** Applies the remedy of a member's code. Returns whether there was one. */
async function revive(fleet: Fleet, member: Member): Promise<boolean> {
  const { machine, end } = member
  if (machine.process !== null) return false
  const remedy = end === null ? 'restart' : REMEDIES[end.code]
  if (end !== null) fleet.world.check('remedy', remedy !== undefined, `${machine.name} has ended with ${end.code}`)
  if (end?.code === 'CA_DIGEST_MISMATCH' && fleet.rotations === 0)
    fleet.world.fail('remedy', `${machine.name} refuses a root that was never replaced`)
  fleet.world.note('operator', `lets ${machine.name} ${remedy}`)
  if (remedy === 'join again') {
    const token = await fleet.invite()
    if (token === undefined) return false
    rmSync(machine.directory, { recursive: true, force: true })
    member.options['token'] = token
  }
  void fleet.start(member)
  return true
}

/** Reads `status` at a manager, and does what it asks for. */
async function followStatus(fleet: Fleet, manager: Member): Promise<string> {
  const { world } = fleet
  const { value: status } = await world.call<ManagerStatus>(manager.machine, 'manager.status')
  if (status?.cluster === undefined) return 'unhealthy'
  const { warnings, workers, rotation } = status.cluster
  const isAsked = warnings.some(({ kind }) => ASKING_WARNINGS.includes(kind))
  const waiting = isAsked ? ((await world.call<string[]>(manager.machine, 'unapproved')).value ?? []) : []
  for (const nodeId of waiting) {
    // The operator does not approve a node that it had evicted before a restore.
    if (fleet.lostEvictions.has(nodeId)) {
      await fleet.evict(nodeId)
      continue
    }
    const { failure } = await world.call(manager.machine, 'manager.nodes.approve', nodeId)
    world.note('operator', `approves ${nodeId}: ${failure?.code ?? 'done'}`)
    for (const node of fleet.nodes) node.isApprovedSinceBackup ||= node.nodeId === nodeId && failure === undefined
  }
  if (waiting.length > 0) return 'remedied'
  if (rotation !== null) return 'rotating'
  const isHealthy = status.degraded !== true && warnings.length === 0 && workers.every(({ state }) => state === 'ready')
  return isHealthy ? 'healthy' : 'unhealthy'
}

/** Evicts the stolen ids, and the ids that no machine has. Returns whether there were any. */
async function finishEvictions(fleet: Fleet): Promise<boolean> {
  const isWanted = (id: string): boolean => !fleet.stolen.has(id) && fleet.nodes.some(({ nodeId }) => nodeId === id)
  const left = [...fleet.ids].filter((id) => !isWanted(id) && !fleet.evicted.has(id))
  for (const id of left) await fleet.evict(id)
  const { needsNewRoot } = fleet
  if (needsNewRoot) await fleet.rotateRoot()
  return left.length > 0 || needsNewRoot
}

/** The operator does only what a code or `status` says, and then tries all calls. */
async function inspect(fleet: Fleet): Promise<{ states: string[]; problems: string[] }> {
  const states: string[] = []
  for (const member of fleet.members) if (await revive(fleet, member)) states.push('remedied')
  await fleet.world.sleep(1000)
  const hasEvicted = await finishEvictions(fleet)
  if (fleet.shape.kind === 'blocks') states.push('without status')
  else for (const manager of fleet.managers) states.push(await followStatus(fleet, manager))
  const problems = await probe(fleet)
  if (fleet.isThorough) await attack(fleet)
  if (hasEvicted) problems.push('an eviction is new')
  if (states.includes('rotating')) problems.push('the root rotation has not ended')
  if (problems.length > 0) fleet.world.note('operator', `sees: ${problems.join('; ')}`)
  return { states, problems }
}

function checkProofTimes({ world, shape, clockErrorMs }: Fleet, problems: readonly string[]): void {
  const late = problems.find((problem) => problem.includes('PROOF_EXPIRED'))
  if (late !== undefined) world.fail('proof-time', late)
  if (shape.kind === 'cluster' && clockErrorMs > 0) world.exercised.add('proof-time')
}

/** Call it when all faults have stopped. It resolves when all members work. */
export async function settle(fleet: Fleet): Promise<void> {
  const { world } = fleet
  world.note('operator', 'sees no more faults')
  let [remedies, remediedAt, unhealthyAt, wasBroken] = [0, world.now, world.now, true]
  for (;;) {
    const began = world.now
    const { states, problems } = await inspect(fleet)
    if (states.includes('remedied')) [remedies, remediedAt] = [remedies + 1, began]
    checkProofTimes(fleet, began - remediedAt >= RETRY_MS ? problems : [])
    if (!wasBroken && problems.length === 0) break
    if (!wasBroken || states.some((state) => state !== 'healthy')) unhealthyAt = began
    wasBroken = problems.length > 0
    if (wasBroken && fleet.shape.kind === 'cluster')
      world.check('status', began - unhealthyAt <= STATUS_DELAY_MS, `status is healthy, but: ${problems[0]}`)
    if (wasBroken)
      world.check('recovery', began - remediedAt <= RECOVERY_MS && remedies <= MOST_REMEDIES, `${problems[0]}`)
    // A proof lasts for less than the next wait.
    if (!wasBroken) await replayProofs(fleet)
    await world.sleep(wasBroken ? RETRY_MS : QUIET_MS[fleet.shape.kind])
    if (!wasBroken && !fleet.isThorough) break
  }
  fleet.clockErrorMs = 0
  fleet.hasLostGrants = false
  for (const member of fleet.members) {
    for (const id of fleet.evicted) member.mustRefuse.add(id)
    Object.assign(member, { mayLoseIdentity: false, hasLostFiles: false, isMissingInBackup: false })
  }
  await attack(fleet)
}
