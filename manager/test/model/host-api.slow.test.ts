// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run manager/test/model
// It runs 25 sequences unless given. A failure prints the commands and the law; MODEL_SHRINK=1 shortens it.
import { describe, it } from 'vitest'
import { checkSequences } from './check-sequences.ts'
import { auditCommands } from './commands/audit.ts'
import { clusterCommands } from './commands/cluster.ts'
import { grantCommands } from './commands/grants.ts'
import { identityCommands } from './commands/identities.ts'
import { ownStateCommands } from './commands/own-state.ts'
import { restoreCommands } from './commands/restores.ts'
import { secretCommands } from './commands/secrets.ts'
import { serviceCommands } from './commands/services.ts'
import { taskCommands } from './commands/tasks.ts'

const RUNS = Number(process.env['MODEL_RUNS'] ?? 25)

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
      await checkSequences(all, RUNS)
    },
    RUNS * 40_000,
  )
})
