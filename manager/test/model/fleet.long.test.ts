// A search with random faults: FLEET_SEED=100 FLEET_RUNS=200 npx vitest run manager/test/model/fleet.long
import { describe, expect, it } from 'vitest'
import { FAULTS } from './fleet/faults.ts'
import { LAWS_OF_BLOCKS, LAWS_OF_CLUSTER, LAWS_OF_THEFTS, type Law } from './fleet/law-names.ts'
import { LIBFAKETIME } from './fleet/machine.ts'
import { scriptOf } from './fleet/scripts.ts'
import { randomRound, shapeOf, simulate } from './fleet/simulate.ts'
import { LOOTS, randomTheft, theftOf } from './fleet/thefts.ts'

const { FLEET_SEED = '0', FLEET_RUNS = '0' } = process.env
const firstSeed = Number(FLEET_SEED)
const scriptedSeeds = [0, 1, 2, 3, 6].map((shape) => firstSeed - (firstSeed % 8) + shape)
const randomSeeds = Array.from({ length: Number(FLEET_RUNS) }, (_, run) => firstSeed + run)
/** The simulated time does not depend on the machine's speed. This limit only ends a run that hangs. */
const timeout = 3_000_000

const faultsIn = (history: string[]): string[] => history.filter((line) => /, for \d+ s$/.test(line))

/** What the operator does, and which nodes get a new id, between a restore of the manager and the next thief. */
function remediesAfterRestore(history: readonly string[]): string[] {
  const rest = history.slice(history.findIndex((line) => line.endsWith('is restored from its backup')))
  const end = rest.findIndex((line) => line.includes('starts on a copy'))
  return rest.slice(0, end).filter((line) => /approves \w+: done|is the node|join again/.test(line))
}

describe.skipIf(LIBFAKETIME === undefined)('simulated machines with faults [needs the Debian package faketime]', () => {
  it.each(scriptedSeeds)(
    'meet each fault, and keep each law when it is put to the test: script of seed %i',
    { timeout },
    async (seed) => {
      const shape = shapeOf(seed)
      // Replicas poll their database, which makes their runs the dearest. Only a search runs their whole scripts.
      const isCut = shape.managers > 1 && randomSeeds.length === 0
      const isShort = isCut && shape.onStore === true
      const rounds = scriptOf(shape).slice(0, isShort ? 4 : undefined)
      const { faults, exercised, history } = await simulate(seed, rounds, { endsQuietly: !isCut })
      const laws: readonly Law[] = shape.kind === 'cluster' ? LAWS_OF_CLUSTER : LAWS_OF_BLOCKS
      // The simulated database has no backup.
      const untested = [
        ...(shape.kind === 'cluster' && shape.managers > 1 ? ['lost-eviction'] : []),
        ...(isCut ? ['renewal'] : []),
        // In the first four rounds, no server starts again while its last proof is still new.
        ...(isShort ? ['proof-restart'] : []),
      ]
      expect(new Set(laws.filter((law) => !exercised.has(law)))).toEqual(new Set(untested))
      if (isShort) return
      const missing = Object.keys(FAULTS).filter((name) => !faults.has(name))
      expect(missing).toEqual([
        ...(shape.managers > 1 ? ['restoreManager'] : []),
        ...(shape.kind === 'cluster' ? ['outage'] : []),
      ])
      if (shape.kind === 'blocks' || shape.managers > 1) return
      // The worker has renewed since the backup, and returns by itself. Only the agent that has joined needs an approval.
      expect(remediesAfterRestore(history)).toEqual([expect.stringContaining('approves')])
      expect(history.filter((line) => /manager1 .*"event":"renewed"/.test(line)).length).toBeGreaterThanOrEqual(4)
    },
  )

  it.each(scriptedSeeds.filter((seed) => shapeOf(seed).kind === 'blocks'))(
    'lock out the thief of a token, of a disk and of a backup: thefts of seed %i',
    { timeout },
    async (seed) => {
      const rounds = LOOTS.map((loot) => theftOf(loot))
      const { exercised, history } = await simulate(seed, rounds, { endsQuietly: false })
      expect(LAWS_OF_THEFTS.filter((law) => !exercised.has(law))).toEqual([])
      // Each theft has paid until the runbook.
      expect(history.filter((line) => /has got [1-9]\d* certificates and [1-9]/.test(line))).toHaveLength(LOOTS.length)
    },
  )

  for (const seed of randomSeeds)
    it(`keep each law under random faults: seed ${seed}`, { timeout }, async () => {
      const thefts = shapeOf(seed).kind === 'blocks' ? [randomTheft] : []
      const { exercised } = await simulate(seed, [randomRound, randomRound, randomRound, randomRound, ...thefts])
      expect(exercised).toContain('renewal')
    })

  it('repeat a run from its seed', { timeout }, async () => {
    // The CA's own node id comes from its key, and OpenSSL makes that key.
    const run = async (): Promise<string[]> => {
      const { history } = await simulate(5, [randomRound, randomRound], { endsQuietly: false })
      return history.map((line) => line.replace(/(manager1 +is the node) .*/, '$1'))
    }
    const history = await run()
    expect(faultsIn(history)).not.toEqual([])
    expect(await run()).toEqual(history)
  })
})
