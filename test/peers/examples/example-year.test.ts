import { spawnSync } from 'node:child_process'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { buildProgram, filesOf } from '../../support/build-program.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs, program } from '../support/needs.ts'

describePeer('an example under libfaketime', needs('faketime'), () => {
  it('examples/pure-cluster runs for a year, with restarts, evictions and rotations', () => {
    const built = buildProgram(filesOf('examples/pure-cluster'))
    onTestFinished(() => rmSync(built, { recursive: true, force: true }))
    const command = [
      process.execPath,
      join(import.meta.dirname, '../support/example-year.mjs'),
      built,
      generateUnlockKey(),
    ]
    const env = { ...process.env, FAKETIME_NO_CACHE: '1' }
    const options = { cwd: tempDir(), env, encoding: 'utf8', timeout: 200_000 } as const
    const { status, stderr } = spawnSync(program('faketime'), ['-m', '-f', '+0', ...command], options)
    expect(status, stderr).toBe(0)
  })

  const PURE = filesOf('examples/pure')

  it.each([...PURE.keys()].filter((name) => name.endsWith('.test.mjs')))(
    'examples/pure/%s passes for a year',
    (file) => {
      const [cwd, runner] = [tempDir(), new URL('../support/monthly-test.mjs', import.meta.url).href]
      symlinkSync(join(import.meta.dirname, '../../../node_modules'), join(cwd, 'node_modules'))
      for (const [name, text] of PURE) writeFileSync(join(cwd, name), text.replace('node:test', runner))
      const options = {
        cwd,
        env: { ...process.env, FAKETIME_NO_CACHE: '1' },
        encoding: 'utf8',
        timeout: 100_000,
      } as const
      const { status, stdout, stderr } = spawnSync(
        program('faketime'),
        ['-m', '-f', '+0', process.execPath, file],
        options,
      )
      expect(status, stderr).toBe(0)
      expect(Number.parseInt(stdout, 10)).toBeGreaterThan(Date.now() + 365 * 86_400_000)
    },
  )
})
