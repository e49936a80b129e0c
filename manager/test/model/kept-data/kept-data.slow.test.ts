// A longer search: MODEL_SEED=7 MODEL_RUNS=30 npx vitest run manager/test/model/kept-data
// A testbed has no container engine. So this model has a real manager and real workers, with mock engines.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { startDatabase } from './database.ts'
import { FAULTS } from './faults.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 3)
const FAULTS_PER_RUN = 6
/** The image's `VOLUME` is below the kept path, is that path, or is elsewhere. */
const KEPT_PATHS = ['/var/lib/db', '/var/lib/db/data', '/typo']

// The runs take their faults from shuffled lists of all faults, so that two runs have each fault.
const names = Object.keys(FAULTS)
const shuffled = fc.shuffledSubarray(names, { minLength: names.length })
const order = (await fc.sample(shuffled, { seed: SEED, numRuns: RUNS })).flat()
const runs = Array.from({ length: RUNS }, (_, run) => ({
  keptPath: KEPT_PATHS[(SEED + run) % KEPT_PATHS.length]!,
  faults: order.slice(run * FAULTS_PER_RUN, (run + 1) * FAULTS_PER_RUN),
}))

describe('a database under failed updates, lost volumes and restores', requires('tmpfs'), () => {
  it.each(runs)(
    'keeps its rows and its version with a volume at $keptPath (run %#)',
    { timeout: 240_000 },
    async ({ keptPath, faults }) => {
      const database = await startDatabase(keptPath)
      const { cluster } = database
      await database.apply()
      await cluster.settled()
      for (const [at, name] of faults.entries())
        try {
          await FAULTS[name]!(database)
          await cluster.settled()
          database.check()
          expect(cluster.running()).toHaveLength(1)
        } catch (cause) {
          const { state, reason = '' } = cluster.manager.services.list()[0] ?? {}
          throw new Error(`${faults.slice(0, at + 1).join('; ')}: the service is ${String(state)} (${reason})`, {
            cause,
          })
        }
    },
  )
})
