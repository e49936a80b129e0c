// `test/scenario/signed-jobs.slow.test.ts` runs the same tests as the current user, which is root in CI.
import { spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { simulateYear } from '../support/signed-year.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

const NOBODY = 65_534

function copyAsJavaScript(project: string, example: string): void {
  const folder = join(project, example)
  cpSync(join(project, 'node_modules/leastwise/examples', example), folder, { recursive: true })
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.ts'))) {
    const { code } = transformSync(readFileSync(join(folder, name), 'utf8'), { loader: 'ts' })
    writeFileSync(join(folder, name.replace(/ts$/, 'js')), code.replaceAll(/(from "\.[\w./-]+)\.ts"/g, '$1.js"'))
  }
}

/** Returns a project that each user can read, with both examples and a copy of Node. */
async function installExamples(): Promise<{ readonly project: string; readonly node: string }> {
  const project = tempDir()
  chmodSync(project, 0o755)
  await installProject(project, [])
  for (const example of ['job-runner', 'signed-jobs']) copyAsJavaScript(project, example)
  // Node may lie in the home of root.
  const node = join(project, 'node')
  copyFileSync(process.execPath, node)
  return { project, node }
}

describePeer('the signed jobs of the installed package', needs('root', 'unshare') ?? lacksPackage(), () => {
  it('pass their tests without root', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const { project, node } = await installExamples()
    const { stdout } = spawnSync(node, ['--test', '--test-reporter=tap', 'signed-jobs/signed-jobs.test.js'], {
      cwd: project,
      uid: NOBODY,
      gid: NOBODY,
      env: { PATH: '/usr/bin:/bin' },
      encoding: 'utf8',
      timeout: BUILD_LIMIT_MS,
    })
    expect(stdout).toMatch(/^# pass 15\n# fail 0$/m)
  })
})

describePeer('a team with signed jobs', needs('root', 'unshare', 'faketime') ?? lacksPackage(), () => {
  it.each([
    ['with root', 0],
    ['without root', NOBODY],
  ])('runs each signed job and no withdrawn one for a year, %s', { timeout: 3 * BUILD_LIMIT_MS }, async (_, uid) => {
    const { project, node } = await installExamples()
    await simulateYear({ examples: project, node, uid })
  })
})
