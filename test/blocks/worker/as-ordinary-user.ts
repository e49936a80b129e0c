import { spawnSync } from 'node:child_process'
import { chmodSync, cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tempDir } from '../../support/temp-dir.ts'

const NOBODY = 65534

/** Returns a copy of the built package that any user may read. A module in that folder can import `leastwise/secrets`. */
export function compiled(): string {
  const out = tempDir()
  const copy = (from: string, to: string): void => {
    cpSync(fileURLToPath(new URL(`../../../${from}`, import.meta.url)), to, { recursive: true, dereference: true })
  }
  for (const part of ['dist', 'package.json']) copy(part, join(out, part))
  chmodSync(out, 0o755)
  return out
}

/** Whether this process can start others as an ordinary user. */
export const canDropUser = (): boolean =>
  process.geteuid?.() === 0 &&
  spawnSync('setpriv', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', process.execPath, '--version'])
    .status === 0

/**
 * Runs a module as an ordinary user, with the package's entry points as `core` and `edge`.
 *
 * @returns The module's output, parsed as JSON.
 */
export function asOrdinaryUser(script: string): unknown {
  const out = compiled()
  const main = join(out, 'main.js')
  writeFileSync(
    main,
    `import * as core from 'leastwise/secrets'\nimport * as edge from 'leastwise/secrets/node/parts'\n${script}`,
  )
  const run = spawnSync(
    'setpriv',
    [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', process.execPath, main],
    { encoding: 'utf8', cwd: '/', timeout: 20_000 },
  )
  if (run.status !== 0) throw new Error(`the ordinary user's process failed: ${run.stderr}`)
  return JSON.parse(run.stdout)
}
