// A longer search: FLEET_SEED=100 FLEET_RUNS=200 npx vitest run test/model/fleet
import { describe, expect, it } from 'vitest'
import { FAULTS } from './fleet/faults.ts'
import { LIBFAKETIME } from './fleet/machine.ts'
import { type Round, randomRound, simulate } from './fleet/simulate.ts'

const { FLEET_SEED = '0', FLEET_RUNS } = process.env
const runs = FLEET_RUNS === undefined ? [0, 1, 2, 3, 6] : Array.from({ length: Number(FLEET_RUNS) }, (_, run) => run)
const seeds = runs.map((run) => Number(FLEET_SEED) + run)
/** The simulated time does not depend on the machine's speed. This limit only ends a run that hangs. */
const timeout = 1_200_000

const faultsIn = (history: string[]): string[] => history.filter((line) => /, for \d+ s$/.test(line))

/** The manager's clock is ahead for two minutes, in which the worker renews and gets a new session. */
const managerAhead =
  (aheadMs: number, { restarts = false } = {}): Round =>
  async (fleet) => {
    const [manager, worker] = [fleet.managers[0]!, fleet.nodes[0]!]
    manager.machine.clockOffsetMs = aheadMs
    fleet.clockErrorMs = aheadMs
    await fleet.world.call(manager.machine, 'manager.nodes.renew', worker.nodeId)
    await fleet.world.sleep(120_000)
    manager.machine.clockOffsetMs = 0
    if (restarts) await fleet.start(manager)
  }

/** The worker renews, and the last agent is replaced by a new node. The manager's backup has neither change. */
const outdateBackup: Round = async (fleet) => {
  const [manager, worker, agent] = [fleet.managers[0]!, fleet.nodes[0]!, fleet.nodes[2]!]
  await fleet.world.call(manager.machine, 'manager.nodes.renew', worker.nodeId)
  agent.mayLoseIdentity = true
  await fleet.evict(agent.nodeId)
}

describe.skipIf(LIBFAKETIME === undefined)('simulated machines with faults [needs the Debian package faketime]', () => {
  it.each(seeds)(
    'never serve an evicted node, and work again when the faults stop: seed %i',
    { timeout },
    async (seed) => {
      const history = await simulate(seed)
      expect(history.filter((line) => line.endsWith('sees no more faults')).length).toBeGreaterThan(1)
    },
  )

  it.runIf(FLEET_RUNS === undefined)(
    'get tasks and connections again after a manager was ahead',
    { timeout },
    async () => {
      const rounds = [managerAhead(600_000), managerAhead(7_200_000), managerAhead(7_200_000, { restarts: true })]
      const history = await simulate(1000, rounds)
      expect(history.filter((line) => /manager1 .*"event":"renewed"/.test(line)).length).toBeGreaterThanOrEqual(4)
    },
  )

  it.runIf(FLEET_RUNS === undefined)(
    'keep their identities through a restore of the manager',
    { timeout },
    async () => {
      const history = await simulate(1004, [outdateBackup, FAULTS.restoreManager])
      const afterRestore = history.slice(history.findIndex((line) => line.endsWith('is restored from its backup')))
      expect(afterRestore.filter((line) => /approves \w+: done|is the node|join again/.test(line))).toEqual([
        expect.stringContaining('approves'),
      ])
    },
  )

  it.runIf(FLEET_RUNS === undefined)('repeat a run from its seed', { timeout }, async () => {
    // The CA's own node id comes from its key, and OpenSSL makes that key.
    const run = async (): Promise<string[]> =>
      (await simulate(5, [randomRound, randomRound])).map((line) => line.replace(/(manager1 +is the node) .*/, '$1'))
    const history = await run()
    expect(faultsIn(history)).not.toEqual([])
    expect(await run()).toEqual(history)
  })
})
