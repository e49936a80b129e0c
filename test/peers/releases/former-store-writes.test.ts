// Makes the same random calls on the last release and on our packages, with two servers on one faulty database. Time
// and random bytes are simulated. So both must agree in each result, error, event, warning, store call and stored byte,
// and in the time of each. `STORE_RUNS=1000` tries more seeds.
import { execFile } from 'node:child_process'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const RUNS = process.env['STORE_RUNS'] ?? '120'
const PACKAGES = ['base', 'raftlog', 'tokens']
const LINES_OF_CONTEXT = 20

/** The runs must reach each of these cases. Otherwise two releases could agree only because nothing works. */
const CASES = {
  'a stored change': /increment \(\d+\) returns/,
  'a redeemed token': /redeem \(\d+\) returns/,
  'a lost race': /the store refuses #/,
  'a lost answer': /fault: lost-answer/,
  'a write that arrives after its error': /"event":"missed"/,
  'a store without answers': /throws STORE_FAILED: .*no answer in 10 seconds/,
  'a record that is too large': /throws STORE_FAILED: .*packet too large/,
  'a change from whole records to parts': /append ca #\d+ \(leastwise-ca 3 part /,
  'a record in three parts': /\(\d+ \w{16} 2 3\)/,
  'a snapshot': /store\.trim/,
  'a failed snapshot': /LEASTWISE_SNAPSHOT_FAILED.*store\.append has failed/,
  'a snapshot that loses ten races': /each attempt conflicted/,
  'a killed server': /is killed/,
  'a new unlock key': /lock \(\d+\) returns/,
  'a key that another server has changed': /LEASTWISE_UNLOCK_KEY_CHANGED/,
  'a damaged snapshot with a new key': /keep both unlock keys/,
  'a damaged part': /throws PARTS: damage/,
  'lost first records': /throws (PARTS: gap|LOG_GAP)/,
  'a restored backup': /throws STORE_ROLLED_BACK/,
}

async function notesOf(program: string, modules: readonly string[]): Promise<string[]> {
  const options = { cwd: ROOT, maxBuffer: 2 ** 29, timeout: 2 * BUILD_LIMIT_MS }
  const { stdout } = await promisify(execFile)(process.execPath, [program, '0', RUNS, ...modules], options)
  return stdout.split('\n')
}

describePeer('two servers on a faulty store', lacksFormerRelease(), () => {
  it('do the same as those of the last release', { timeout: 3 * BUILD_LIMIT_MS }, async () => {
    const directory = join(tempDir(), 'former')
    await installProject(directory, [], await formerRelease())
    const program = join(directory, 'print-runs.js')
    const input = join(import.meta.dirname, 'store-runs/print-runs.ts')
    await build({ input, platform: 'node', output: { file: program } })

    const formerModules = PACKAGES.map((name) => join(directory, 'node_modules/leastwise/dist', name, 'node/index.js'))
    const ourModules = PACKAGES.map((name) => join(ROOT, 'packages', name, 'dist/node/index.js'))
    const [formerNotes, ourNotes] = await Promise.all([notesOf(program, formerModules), notesOf(program, ourModules)])

    // A difference is shown with the lines before it. All notes together would be too long to read.
    const firstDifference = ourNotes.findIndex((line, number) => line !== formerNotes[number])
    const end = firstDifference === -1 ? ourNotes.length : firstDifference + 1
    const start = Math.max(0, end - LINES_OF_CONTEXT)
    expect(ourNotes.slice(start, end)).toEqual(formerNotes.slice(start, end))
    expect(ourNotes.length).toBe(formerNotes.length)

    const missedCases = Object.entries(CASES).filter(([, pattern]) => !ourNotes.some((line) => pattern.test(line)))
    expect(missedCases).toEqual([])
  })
})
