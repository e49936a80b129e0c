// A rewrite must not change what a program can observe. So each scenario runs on the last release and on ours, and both
// traces must be equal. `MODEL_SEED` and `MODEL_RUNS` choose other seeds.
import '../support/scenarios/seeded-keys.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as pureIdentity from '@leastwise/identity'
import { openCa, openIdentity } from '@leastwise/identity/node'
import { openEnvelope } from '@leastwise/raftlog'
import { openJournal, openRaftStorage } from '@leastwise/raftlog/node'
import { openSecrets, receiveSecrets } from '@leastwise/secrets/node'
import * as pureSecrets from '@leastwise/secrets/parts'
import * as pureTokens from '@leastwise/tokens'
import { openJoinTokens } from '@leastwise/tokens/node'
import { createPublisher, openPublisher } from '@leastwise/trust/node'
import { beforeAll, expect, it } from 'vitest'
import { Dice } from '../../support/dice.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { CA_SIGNATURES } from '../support/scenarios/ca-signatures.ts'
import { DELIVERIES } from '../support/scenarios/deliveries.ts'
import { ENVELOPE_KEYS } from '../support/scenarios/envelope-keys.ts'
import { JOURNAL_STATES } from '../support/scenarios/journal-states.ts'
import { LOCK_FILES } from '../support/scenarios/lock-files.ts'
import { PUBLICATIONS } from '../support/scenarios/publications.ts'
import { PURE_JOINS } from '../support/scenarios/pure-joins.ts'
import { RAFT_WRITES } from '../support/scenarios/raft-writes.ts'
import { RENEWALS } from '../support/scenarios/renewals.ts'
import { type Release, replaceBuiltin, type Scenario, Trace } from '../support/scenarios/scenario.ts'
import { SECRET_CALLS } from '../support/scenarios/secret-calls.ts'
import { STORED_IDENTITIES } from '../support/scenarios/stored-identities.ts'
import { TASK_ENDS } from '../support/scenarios/task-ends.ts'
import { TOKEN_CALLS } from '../support/scenarios/token-calls.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

const OURS: Release = {
  ...pureIdentity,
  ...pureSecrets,
  ...pureTokens,
  openCa,
  openIdentity,
  openJoinTokens,
  openEnvelope,
  openJournal,
  openRaftStorage,
  openSecrets,
  receiveSecrets,
  createPublisher,
  openPublisher,
}

const SCENARIOS: readonly (readonly [string, Scenario])[] = [
  ['the order of calls to the secrets', SECRET_CALLS],
  ['the ends of tasks', TASK_ENDS],
  ['publications', PUBLICATIONS],
  ['the states of a journal', JOURNAL_STATES],
  ['the lock of a directory', LOCK_FILES],
  ['stored identities', STORED_IDENTITIES],
  ['joins with the pure calls', PURE_JOINS],
  ['the signatures of a CA', CA_SIGNATURES],
  ['the calls of the join tokens', TOKEN_CALLS],
  ['renewals', RENEWALS],
  ['the keys of an envelope', ENVELOPE_KEYS],
  ['the writes of a Raft storage', RAFT_WRITES],
  ['deliveries', DELIVERIES],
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
    const entries = ['identity', 'raftlog', 'secrets', 'tokens'].flatMap((name) => [`${name}/parts`, `${name}/node`])
    const modules = [...entries, 'trust/node'].map((entry): unknown => load(`leastwise/${entry}`))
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
