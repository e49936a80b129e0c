// Prints the notes of some runs on one release.
// Usage, in the root of the repository: node print-runs.js FIRST_SEED COUNT BASE_MODULE RAFTLOG_MODULE TOKENS_MODULE
import { pathToFileURL } from 'node:url'
import { runRandomCalls } from './random-run.ts'
import { runSimulated, simulate } from './simulation.ts'
import type { Release } from './subjects.ts'

const HOUR_MS = 3_600_000

const [firstSeed, count, ...paths] = process.argv.slice(2)
simulate()
const modules: unknown[] = []
for (const path of paths) modules.push(await import(pathToFileURL(path).href))
const [base, raftlog, tokens] = modules
const release = { base, raftlog, tokens } as Release

// The first journal loads further modules. That takes real time, in which a simulated run would seem to hang.
const store = release.tokens.memoryStore()
const firstJournal = await release.raftlog.openJournal({ store, initial: 0, evolve: (state) => state })
await firstJournal.close()

for (let seed = Number(firstSeed); seed < Number(firstSeed) + Number(count); seed += 1) {
  const lines: string[] = []
  const note = (line: string): void => void lines.push(`seed ${seed} at ${performance.now()} ms: ${line}`)
  process.emitWarning = (warning, options) => note(`warning ${JSON.stringify(options)}: ${String(warning)}`)
  await runSimulated(seed, 2 * HOUR_MS, async () => await runRandomCalls(release, seed, note))
  console.log(lines.join('\n'))
}
