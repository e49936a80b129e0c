// Runs the generators of code and pages. The generators of pages read the built packages.
//
//   node tools/generate.mjs                write everything except the counts in SECURITY.md
//   node tools/generate.mjs errors limits  run only these generators
//   node tools/generate.mjs --check        write nothing, and fail if a file is not current
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'

const GENERATORS = ['proto', 'aliases', 'events', 'limits', 'tables', 'errors', 'command-page', 'api']
/** The counts of `scope` describe a release, so that generator runs only by its name. */
const ALL = [...GENERATORS, 'scope']

const { values, positionals } = parseArgs({ allowPositionals: true, options: { check: { type: 'boolean' } } })
const unknown = positionals.filter((name) => !ALL.includes(name))
if (unknown.length > 0) {
  console.error(`generate: there is no generator ${unknown.join(', ')}; choose from ${ALL.join(', ')}`)
  process.exit(2)
}

for (const name of positionals.length > 0 ? positionals : GENERATORS) {
  const script = join(import.meta.dirname, `generate-${name}.mjs`)
  const { status } = spawnSync(process.execPath, [script, ...(values.check ? ['--check'] : [])], { stdio: 'inherit' })
  if (status !== 0) process.exitCode = 1
}
