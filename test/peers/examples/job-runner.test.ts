import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

describePeer('the job runner of the installed package', needs('root', 'unshare', 'ip') ?? lacksPackage(), () => {
  it('runs by its README, and passes its unit tests', { timeout: BUILD_LIMIT_MS }, async () => {
    const project = tempDir()
    await installProject(project, [])
    const readme = readFileSync(join(project, 'node_modules/leastwise/examples/job-runner/README.md'), 'utf8')
    await using shell = await openPageMachine()
    await runCommand(shell, { line: 0, command: `cd ${project}`, shown: '' })
    expect(await runPage(shell, readme)).toMatch(/\bpass [1-9]/)
  })
})
