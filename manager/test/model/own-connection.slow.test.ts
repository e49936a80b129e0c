// A longer search: MODEL_SEED=7 MODEL_RUNS=100 npx vitest run manager/test/model/own-connection
import { setTimeout as pause } from 'node:timers/promises'
import * as fc from 'fast-check'
import { describe, it } from 'vitest'
import { checkSequences } from './check-sequences.ts'
import { clusterCommands } from './commands/cluster.ts'
import { type Command, command } from './commands/command.ts'
import { grantCommands } from './commands/grants.ts'
import { secretEditCommands } from './commands/secrets.ts'
import { taskCommands } from './commands/tasks.ts'
import { StreamBed } from './stream-bed.ts'

const RUNS = Number(process.env['MODEL_RUNS'] ?? 3)

const loseStreams = ([afterMs, hasError]: [number, boolean]): Command =>
  command(`lose all streams after ${afterMs} ms${hasError ? ', with an error' : ''}`, async (_model, system) => {
    const bed = system.testbed as StreamBed
    await pause(afterMs)
    bed.loseStreams(hasError ? new Error('the connection is lost') : undefined)
  })

describe('agents with the option connect under random calls, restarts and lost streams', () => {
  it('keep the laws of the host API', { timeout: RUNS * 120_000 }, async () => {
    const loss = fc.tuple(fc.nat(120), fc.boolean()).map(loseStreams)
    // Rotations, services and restores are left out, because their commands need the clock of a testbed.
    const all = [loss, loss, ...secretEditCommands, ...grantCommands, ...taskCommands, ...clusterCommands]
    await checkSequences(all, RUNS, () => new StreamBed())
  })
})
