// A thief takes something from a fleet of the blocks, and keeps joining and renewing while the operator follows the
// runbook.
import { cause } from './faults.ts'
import { copyDirectory, type Fleet, type Member } from './fleet.ts'
import { settle } from './laws.ts'
import type { Machine } from './machine.ts'
import { endRotation, evictEach, evictUnchecked, operate, revokeTokens, startRotation } from './runbooks.ts'
import type { Round } from './scripts.ts'
import { BALANCER } from './world.ts'

const ATTACK_PAUSE_MS = 40_000
/** The faults that may accompany a theft. None of them needs a remedy of its own. */
const TROUBLES = ['kill', 'lostAnswers', 'sleep'] as const

/** What the thief has got since its start. */
interface Gains {
  readonly certificates: number
  readonly values: readonly string[]
}

/** Starts the thief, and returns the runbook. `calm` resolves when the other faults have stopped. */
type Theft = (fleet: Fleet, thief: Machine, victim: Member) => Promise<(calm: Promise<void>) => Promise<void>>

async function startThief({ world }: Fleet, thief: Machine, loot: object): Promise<void> {
  const { failure } = await world.boot(thief, 'thief.thief', { host: BALANCER, directory: thief.directory, ...loot })
  if (failure !== undefined) throw new Error(`the thief does not start: ${failure.message}`)
}

/** A thief that does not work would keep each law. */
async function order<Value>({ world }: Fleet, thief: Machine, name: string, ...given: unknown[]): Promise<Value> {
  const { value, failure } = await world.call<Value>(thief, name, ...given)
  if (failure !== undefined) throw new Error(`the thief fails in ${name}: ${failure.code} ${failure.message}`)
  return value
}

/** After a rotation, the list shows the token as revoked, so the operator leaves it alone. */
const tokenTheft =
  (remedy: 'revocation' | 'rotation'): Theft =>
  async (fleet, thief) => {
    const { id, token } = await operate<Record<string, string>>(fleet, 'inviteMany')
    await startThief(fleet, thief, { token })
    return async (calm) => {
      if (remedy === 'rotation') {
        await startRotation(fleet, { exposed: false })
        await calm
        await endRotation(fleet)
      }
      await revokeTokens(fleet)
      await calm
      await evictEach(fleet, ({ tokenId }) => tokenId === id)
    }
  }

const THEFTS = {
  token: tokenTheft('revocation'),
  tokenBeforeRotation: tokenTheft('rotation'),

  /** Only the CA's event tells the operator of this theft. */
  disk: async (fleet, thief, victim) => {
    victim.mayLoseIdentity = true
    copyDirectory(victim.machine.directory, thief.directory)
    await startThief(fleet, thief, {})
    return async (calm) => {
      await calm
      // A copy with a pending key lasts one renewal longer.
      for (let count = 0; count < 2; count += 1) {
        await order(fleet, thief, 'attack')
        await fleet.world.call(victim.machine, 'renew')
      }
      const named = [...fleet.duplicated].join()
      fleet.world.check(
        'copy-noticed',
        named === victim.nodeId,
        `${victim.nodeId} is copied, but events name [${named}]`,
      )
      await evictEach(fleet, ({ nodeId }) => fleet.duplicated.has(nodeId))
    }
  },

  /** The thief poses as a server, as the victim and as a new node. During the rotation it tries the other nodes too. */
  backup: async (fleet, thief, victim) => {
    const server = fleet.world.pick(fleet.managers)
    victim.mayLoseIdentity = true
    copyDirectory(server.machine.directory, thief.directory)
    const records = fleet.shape.managers > 1 ? await operate(fleet, 'recordsOfCa') : undefined
    await startThief(fleet, thief, { records, unlockKey: server.options['unlockKey'] })
    const forgeWorker = async (nodeId: string): Promise<unknown> =>
      await order(fleet, thief, 'forge', { nodeId, role: 'worker', zone: 'pay' })
    await order(fleet, thief, 'forge', { nodeId: server.nodeId, role: 'manager' })
    for (const nodeId of [victim.nodeId, thief.name.padEnd(25, 'x')]) await forgeWorker(nodeId)
    return async (calm) => {
      await revokeTokens(fleet)
      await startRotation(fleet, { exposed: true })
      for (const node of fleet.nodes) if (node !== victim) await forgeWorker(node.nodeId)
      await order(fleet, thief, 'attack')
      await calm
      await endRotation(fleet)
      await evictUnchecked(fleet)
    }
  },
} satisfies Record<string, Theft>

export const LOOTS = Object.keys(THEFTS) as (keyof typeof THEFTS)[]

/** Gives a new value to a task on each worker that the CA lists. */
async function changeSecret(fleet: Fleet): Promise<void> {
  for (const { nodeId, role } of await operate<{ nodeId: string; role: string }[]>(fleet, 'ca.nodes'))
    if (role === 'worker') await operate(fleet, 'giveSecret', nodeId, String(fleet.world.now))
}

/** Ends the rotations and the copies of earlier rounds, which would hide the effects of this theft. */
async function tidyUp(fleet: Fleet): Promise<void> {
  fleet.stopThieves()
  if (await operate<boolean>(fleet, 'isRotating')) await endRotation(fleet)
  for (const { machine } of fleet.nodes) await fleet.world.call(machine, 'renew')
  fleet.duplicated.clear()
}

async function causeTroubles(fleet: Fleet, count: number): Promise<void> {
  const { world } = fleet
  for (let done = 0; done < count; done += 1) await cause(fleet, world.pick(TROUBLES), { ms: 1 + world.below(20_000) })
  // A machine that was killed is starting.
  await world.sleep(5000)
}

/** The thief tries at once, and again when the servers have restarted and the evicted machines have joined again. */
async function checkLockedOut(fleet: Fleet, thief: Machine, loot: string): Promise<void> {
  const { world } = fleet
  // The last response may still be on its way.
  await world.sleep(10)
  const before = await order<Gains>(fleet, thief, 'gains')
  world.note(thief.name, `has got ${before.certificates} certificates and ${before.values.length} values`)
  const tryAgain = async (): Promise<void> => {
    await changeSecret(fleet)
    await order(fleet, thief, 'attack')
    const { certificates, values } = await order<Gains>(fleet, thief, 'gains')
    const text = `after the runbook for "${loot}", the thief gets`
    world.check('lock-out', certificates === before.certificates, `${text} a certificate`)
    world.check('lock-out', values.length === before.values.length, `${text} a value`)
  }
  await tryAgain()
  for (const manager of fleet.managers) await fleet.start(manager)
  await settle(fleet)
  await tryAgain()
}

/** A theft at a random moment, among this many other faults. */
export const theftOf =
  (loot: keyof typeof THEFTS, troubles = 0): Round =>
  async (fleet) => {
    const { world } = fleet
    await tidyUp(fleet)
    const [thief, victim] = [world.add(`thief${world.machines.length}`), world.pick(fleet.nodes)]
    const calm = causeTroubles(fleet, troubles)
    await world.sleep(world.below(world.pick([20, 20_000])))
    world.note(thief.name, `steals: ${loot}`)
    const runbook = await THEFTS[loot](fleet, thief, victim)
    await world.call(thief, 'attack')
    await changeSecret(fleet)
    const keepAttacking = async (): Promise<void> => {
      while ((await world.call(thief, 'attack')).failure?.code !== 'OFF') await world.sleep(ATTACK_PAUSE_MS)
    }
    void keepAttacking()
    await world.sleep(2000 + world.below(ATTACK_PAUSE_MS))
    await runbook(calm)
    await checkLockedOut(fleet, thief, loot)
    world.kill(thief)
  }

export const randomTheft: Round = async (fleet) => await theftOf(fleet.world.pick(LOOTS), fleet.world.below(6))(fleet)
