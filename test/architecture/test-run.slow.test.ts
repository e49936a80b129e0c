import { spawnSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT } from './repository.ts'

/** Runs one test file with our reporters, on a machine whose PATH is empty. */
function runTests(source: string, env: NodeJS.ProcessEnv = {}, testTimeout = 0) {
  const cwd = tempDir()
  const reporters = [
    'minimal',
    [join(ROOT, 'tools/test/progress.mjs'), { intervalMs: 50 }],
    join(ROOT, 'tools/test/closing-line.mjs'),
  ]
  const test = {
    name: 'quick',
    globals: true,
    testTimeout,
    reporters,
    setupFiles: [join(ROOT, 'test/support/quiet-warnings.ts')],
  }
  symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'))
  writeFileSync(join(cwd, 'vitest.config.mjs'), `export default ${JSON.stringify({ cacheDir: 'cache', test })}`)
  writeFileSync(
    join(cwd, 'a.test.mjs'),
    `import { requires } from ${JSON.stringify(join(ROOT, 'test/support/probes.ts'))}\n${source}`,
  )
  const { status, stdout, stderr } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run'], {
    cwd,
    env: { PATH: cwd, NO_COLOR: '1', ...env },
    encoding: 'utf8',
    timeout: 120_000,
  })
  return { status, stdout, stderr }
}

const WARN = `process.emitWarning('on purpose', { code: 'LEASTWISE_SHARE' }); await new Promise(setImmediate)`
const WITH_NEEDS = `
  it('portable', requires('POSIX'), async () => { ${WARN} })
  it('one need', requires('git'), () => {})
  describe('two needs', requires('perl', 'git'), () => { it.each([1, 2])('%s', requires('POSIX'), () => {}) })`

describe('a run of the tests', requires('POSIX'), () => {
  it('shows its progress, prints no warning of a passed test, and names what is missing in its last line', () => {
    const { status, stdout, stderr } = runTests(WITH_NEEDS)
    expect(stdout).toContain('progress: 0 of 1 files')
    expect(stdout.trim().split('\n').at(-1)).toBe(
      'tests: 1 passed, 0 failed, 3 skipped; missing here: git (3), perl (2)',
    )
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' })
  })

  it('fails if something is missing that ALLOWED_MISSING does not name', () => {
    const { status, stderr } = runTests(WITH_NEEDS, { ALLOWED_MISSING: 'root,git' })
    expect([status, stderr.trim()]).toEqual([1, 'FAIL  this run must not skip the tests that need perl'])
  })

  it('prints the warnings of a failed test, and each warning of a leak', () => {
    const { stderr } = runTests(`
      it('leaks', () => { for (let at = 0; at < 11; at += 1) process.on('leak', () => {}) })
      it('fails', async () => { ${WARN}; throw new Error() })`)
    expect(stderr).toContain('Warning: on purpose')
    expect(stderr).toContain('MaxListenersExceededWarning')
  })

  it('ends if a quick test blocks its thread, and names the file', () => {
    const { status, stderr } = runTests(`it('hangs', () => { for (;;); })`, {}, 500)
    expect([status, stderr]).toEqual([1, expect.stringContaining('a.test.mjs hangs')])
  })
})
