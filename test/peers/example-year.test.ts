import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { buildProgram, filesOf } from '../support/build-program.ts'
import { tempDir } from '../support/temp-dir.ts'

it('examples/pure-cluster runs for a year, with restarts and evictions', () => {
  const built = buildProgram(filesOf('examples/pure-cluster'))
  onTestFinished(() => rmSync(built, { recursive: true, force: true }))
  const program = [process.execPath, join(import.meta.dirname, 'support/example-year.mjs'), built, generateUnlockKey()]
  const env = { ...process.env, FAKETIME_NO_CACHE: '1' }
  const options = { cwd: tempDir(), env, encoding: 'utf8', timeout: 200_000 } as const
  const { status, stderr } = spawnSync('faketime', ['-m', '-f', '+0', ...program], options)
  expect(status, stderr).toBe(0)
})
