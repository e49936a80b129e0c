// A longer search: FLEET_SEED=100 FLEET_RUNS=200 npx vitest run test/model/fleet
import { describe, expect, it } from 'vitest'
import { LIBFAKETIME } from './fleet/machine.ts'
import { simulate } from './fleet/simulate.ts'

const { FLEET_SEED = '0', FLEET_RUNS } = process.env
const seeds = Array.from({ length: Number(FLEET_RUNS ?? 4) }, (_, run) => Number(FLEET_SEED) + run)
/** The simulated time does not depend on the machine's speed. This limit only ends a run that hangs. */
const timeout = 1_200_000

const faultsIn = (history: string[]): string[] => history.filter((line) => /, for \d+ s$/.test(line))

describe.skipIf(LIBFAKETIME === undefined)('simulated machines with faults [needs the Debian package faketime]', () => {
  it.each(seeds)(
    'never serve an evicted node, and work again when the faults stop: seed %i',
    { timeout },
    async (seed) => {
      const history = await simulate(seed)
      expect(history.filter((line) => line.endsWith('sees no more faults')).length).toBeGreaterThan(1)
    },
  )

  it.runIf(FLEET_RUNS === undefined)('repeat a run from its seed', { timeout }, async () => {
    const history = await simulate(5, 2)
    expect(faultsIn(history)).not.toEqual([])
    expect(await simulate(5, 2)).toEqual(history)
  })
})
