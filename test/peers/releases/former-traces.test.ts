// A rewrite must not change what a program can observe. So each scenario runs on the last release and on ours, and both
// traces must be equal. `MODEL_SEED` and `MODEL_RUNS` choose other seeds.
import '../support/scenarios/seeded-keys.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openCa, openIdentity } from '@leastwise/identity/node'
import { openJournal } from '@leastwise/raftlog/node'
import { openSecrets, receiveSecrets } from '@leastwise/secrets/node'
import { createPublisher, openPublisher } from '@leastwise/trust/node'
import { beforeAll, expect, it } from 'vitest'
import { Dice } from '../../support/dice.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { JOURNAL_STATES } from '../support/scenarios/journal-states.ts'
import { LOCK_FILES } from '../support/scenarios/lock-files.ts'
import { PUBLICATIONS } from '../support/scenarios/publications.ts'
import { type Release, replaceBuiltin, type Scenario, Trace } from '../support/scenarios/scenario.ts'
import { SECRET_CALLS } from '../support/scenarios/secret-calls.ts'
import { STORED_IDENTITIES } from '../support/scenarios/stored-identities.ts'
import { TASK_ENDS } from '../support/scenarios/task-ends.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

const OURS: Release = { openCa, openIdentity, openJournal, openSecrets, receiveSecrets, createPublisher, openPublisher }

const SCENARIOS: readonly (readonly [string, Scenario])[] = [
  ['the order of calls to the secrets', SECRET_CALLS],
  ['the ends of tasks', TASK_ENDS],
  ['publications', PUBLICATIONS],
  ['the states of a journal', JOURNAL_STATES],
  ['the lock of a directory', LOCK_FILES],
  ['stored identities', STORED_IDENTITIES],
]

async function traceOf({ play }: Scenario, release: Release, seed: number): Promise<readonly string[]> {
  const directory = tempDir()
  const trace = new Trace(directory)
  using _warnings = replaceBuiltin(process, 'emitWarning', (warning: unknown) => trace.note('warning', String(warning)))
  await play({ release, dice: new Dice(seed, 0), trace, directory })
  return trace.lines
}

describePeer('random calls with faults', lacksFormerRelease(), () => {
  let former: Release

  beforeAll(async () => {
    const project = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
    await installProject(project, [], await formerRelease())
    const load = createRequire(join(project, 'package.json'))
    const modules = ['identity', 'raftlog', 'secrets', 'trust'].map((name): unknown => load(`leastwise/${name}/node`))
    former = Object.assign({}, ...modules) as Release
    return () => rmSync(project, { recursive: true, force: true })
  }, 2 * BUILD_LIMIT_MS)

  it.each(SCENARIOS)(
    'have the same trace as in the last release: %s',
    { timeout: 300_000 },
    async (_name, scenario) => {
      const firstSeed = Number(process.env['MODEL_SEED'] ?? 1)
      const endSeed = firstSeed + Number(process.env['MODEL_RUNS'] ?? scenario.seeds)
      const unseenCases = new Set(scenario.cases)
      for (let seed = firstSeed; seed < endSeed; seed += 1) {
        const formerTrace = await traceOf(scenario, former, seed)
        expect(await traceOf(scenario, OURS, seed), `the trace of the seed ${seed}`).toEqual(formerTrace)
        for (const text of unseenCases) if (formerTrace.some((line) => line.includes(text))) unseenCases.delete(text)
      }
      expect([...unseenCases], 'the cases that no seed has reached').toEqual([])
    },
  )
})
