// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run manager/test/model/zone-operator
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { steps } from './zone-operator/steps.ts'
import { ZoneWorld } from './zone-operator/world.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 12)

describe("a zone's operator under random calls, restarts and restores", () => {
  it(
    'changes nothing outside its zone, and gets no value from outside',
    async () => {
      const outcomes = new Set<string | null>()
      let deliveries = 0
      await fc.assert(
        fc.property(fc.array(steps, { minLength: 80, maxLength: 80 }), async (sequence) => {
          await using world = new ZoneWorld()
          await world.open()
          for (const step of sequence) {
            outcomes.add(await step.run(world))
            await world.testbed.advance(500)
            await world.checkLaws()
          }
          deliveries += world.delivered.length
        }),
        { seed: SEED, numRuns: RUNS, endOnFailure: true },
      )
      expect([...outcomes]).toEqual(expect.arrayContaining([null, 'NOT_ALLOWED']))
      expect([...outcomes].filter((code) => code !== null && !/^(?!INTERNAL)[A-Z_]+$/.test(code))).toEqual([])
      expect(deliveries).toBeGreaterThan(0)
    },
    RUNS * 40_000,
  )
})
