import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { buildExample } from '../support/whole-orchestrator.ts'

describe('a host on the blocks with a journal of secretCatalogue', () => {
  it('compiles, and passes its unit tests without leaving a file', () => {
    const [built, cwd] = [buildExample(), tempDir()]
    onTestFinished(() => rmSync(built, { recursive: true, force: true }))
    const args = ['--test', '--test-reporter=tap', join(built, 'unit-tests.js')]
    const options = { cwd, env: { TMPDIR: cwd }, encoding: 'utf8', timeout: 100_000 } as const
    const { stdout, status } = spawnSync(process.execPath, args, options)
    expect(status, stdout).toBe(0)
    expect(stdout).toMatch(/^# pass 8$/m)
    expect(readdirSync(cwd)).toEqual([])
  })
})
