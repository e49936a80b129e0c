// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run manager/test/model/sealing
import * as fc from 'fast-check'
import { describe, it } from 'vitest'
import { sealingCommands } from './sealing/commands.ts'
import { checkNothingLeaks, emptySealingModel, settle } from './sealing/model.ts'
import { SealingSystem } from './sealing/system.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 6)

describe('sealed secrets under two operators, key rotations, restarts, restores and clock steps', () => {
  it(
    'refuses each stale directory, brings the newest signed value to the node, and shows no value',
    async () => {
      await fc.assert(
        fc.property(fc.commands([...sealingCommands], { maxCommands: 30, size: 'max' }), async (commands) => {
          await using system = await SealingSystem.open()
          const model = emptySealingModel()
          await (await system.publisherOf('first')).renew()
          await system.reopenReader(true)
          await fc.asyncModelRun(() => ({ model, real: system }), commands)
          await settle(model, system)
          checkNothingLeaks(system)
        }),
        {
          seed: SEED,
          numRuns: RUNS,
          endOnFailure: process.env['MODEL_SHRINK'] === undefined,
        },
      )
    },
    RUNS * 60_000,
  )
})
