import * as fc from 'fast-check'
import { checkAuditTrail } from './commands/audit.ts'
import { type Command, command } from './commands/command.ts'
import { checkAlways, settle } from './laws.ts'
import { emptyModel } from './model.ts'
import { type Bed, System } from './system.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)

const withLaws = (step: Command): Command =>
  command(step.toString(), async (model, system) => {
    await step.run(model, system)
    checkAlways(model, system)
    await checkAuditTrail(system)
  })

/** Runs random sequences of commands, each on a new system, and checks the laws. */
export async function checkSequences(
  all: readonly fc.Arbitrary<Command>[],
  numRuns: number,
  createBed?: () => Bed,
): Promise<void> {
  const steps = all.map((arbitrary) => arbitrary.map(withLaws))
  await fc.assert(
    fc.property(fc.commands(steps, { maxCommands: 60, size: 'max' }), async (commands) => {
      await using system = new System(createBed?.())
      const model = emptyModel()
      await settle(model, system)
      await fc.asyncModelRun(() => ({ model, real: system }), commands)
      await settle(model, system)
    }),
    {
      seed: SEED,
      numRuns,
      endOnFailure: process.env['MODEL_SHRINK'] === undefined,
    },
  )
}
