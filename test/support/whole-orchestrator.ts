import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'vitest'

const ROOT = resolve(import.meta.dirname, '../..')
const EXAMPLE = join(ROOT, 'examples/whole-orchestrator')

/** The text of each file of `examples/whole-orchestrator`, by its name. */
export const EXAMPLE_FILES: ReadonlyMap<string, string> = new Map(
  readdirSync(EXAMPLE).map((name) => [name, readFileSync(join(EXAMPLE, name), 'utf8')]),
)

/** Compiles the example, and returns its folder. The caller removes that folder. */
export function buildExample(): string {
  // Inside the repository, so that the imports resolve. In a folder `dist`, a parallel setup would delete it.
  mkdirSync(join(ROOT, '.leastwise/tests'), { recursive: true })
  const built = mkdtempSync(join(ROOT, '.leastwise/tests/whole-orchestrator-'))
  for (const [name, text] of EXAMPLE_FILES)
    writeFileSync(
      join(built, name),
      text.replace("'leastwise/testing'", "'@leastwise/cluster/testing'").replaceAll("'leastwise/", "'@leastwise/"),
    )
  // The workspace's declarations of `leastwise/testing` need this type of the DOM. The published ones do not.
  writeFileSync(join(built, 'dom.d.ts'), 'type HeadersInit = ConstructorParameters<typeof Headers>[0]\n')
  const tsc = join(ROOT, 'node_modules/typescript-native/bin/tsc')
  const { stdout, status } = spawnSync(process.execPath, [tsc, '-p', built], { encoding: 'utf8' })
  expect([stdout, status]).toEqual(['', 0])
  return built
}
