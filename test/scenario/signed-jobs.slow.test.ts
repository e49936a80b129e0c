// `test/peers/examples/signed-jobs.test.ts` runs the same tests in the installed package, and without root.
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { buildProgram, filesOf } from '../support/build-program.ts'

const LIMIT_MS = 400_000

const inFolder = (folder: string): (readonly [string, string])[] =>
  [...filesOf(`examples/${folder}`)].map(([name, text]) => [`${folder}/${name}`, text])

describe('examples/signed-jobs', () => {
  it('compiles beside the job runner, and passes its tests', { timeout: LIMIT_MS }, () => {
    const built = buildProgram(new Map([...inFolder('job-runner'), ...inFolder('signed-jobs')]), 'signed-jobs')
    onTestFinished(() => rmSync(built, { recursive: true, force: true }))
    const args = ['--test', '--test-reporter=tap', join(built, 'signed-jobs/signed-jobs.test.js')]
    const { stdout } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: LIMIT_MS })
    expect(stdout).toMatch(/^# pass 15\n# fail 0$/m)
  })
})
