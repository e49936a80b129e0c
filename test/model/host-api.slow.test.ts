// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run test/model
// It runs 25 sequences unless given. A failure prints the commands and the law; MODEL_SHRINK=1 shortens it.
import fc from 'fast-check'
import { describe, it } from 'vitest'
import { auditCommands, checkAuditTrail } from './commands/audit.ts'
import { clusterCommands } from './commands/cluster.ts'
import { type Command, command } from './commands/command.ts'
import { grantCommands } from './commands/grants.ts'
import { identityCommands } from './commands/identities.ts'
import { ownStateCommands } from './commands/own-state.ts'
import { restoreCommands } from './commands/restores.ts'
import { secretCommands } from './commands/secrets.ts'
import { serviceCommands } from './commands/services.ts'
import { taskCommands } from './commands/tasks.ts'
import { checkAlways, settle } from './laws.ts'
import { emptyModel } from './model.ts'
import { System } from './system.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 25)

const withLaws = (step: Command): Command =>
  command(step.toString(), async (model, system) => {
    await step.run(model, system)
    checkAlways(model, system)
    await checkAuditTrail(system)
  })

describe('the host API under random calls, restarts, restores, lost connections and clock steps', () => {
  it(
    'loses and doubles nothing, runs a task at most once, keeps the wanted copies running, delivers the present values and shows none',
    async () => {
      const all = [
        ...auditCommands,
        ...ownStateCommands,
        ...secretCommands,
        ...grantCommands,
        ...identityCommands,
        ...taskCommands,
        ...serviceCommands,
        ...clusterCommands,
        ...restoreCommands,
      ]
      const steps = all.map((arbitrary) => arbitrary.map(withLaws))
      await fc.assert(
        fc.asyncProperty(fc.commands(steps, { maxCommands: 60, size: 'max' }), async (commands) => {
          await using system = new System()
          const model = emptyModel()
          await settle(model, system)
          await fc.asyncModelRun(() => ({ model, real: system }), commands)
          await settle(model, system)
        }),
        {
          seed: SEED,
          numRuns: RUNS,
          endOnFailure: process.env['MODEL_SHRINK'] === undefined,
          includeErrorInReport: true,
        },
      )
    },
    RUNS * 40_000,
  )
})
