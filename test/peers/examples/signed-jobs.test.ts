// `test/scenario/signed-jobs.slow.test.ts` runs the same tests as the current user, which is root in CI.
import { spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

const NOBODY = 65_534

/** Node 20 runs no TypeScript. */
function copyAsJavaScript(project: string, example: string): void {
  const folder = join(project, example)
  cpSync(join(project, 'node_modules/leastwise/examples', example), folder, { recursive: true })
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.ts'))) {
    const { code } = transformSync(readFileSync(join(folder, name), 'utf8'), { loader: 'ts' })
    writeFileSync(join(folder, name.replace(/ts$/, 'js')), code.replaceAll(/(from "\.[\w./-]+)\.ts"/g, '$1.js"'))
  }
}

describePeer('the signed jobs of the installed package', needs('root', 'unshare') ?? lacksPackage(), () => {
  it('pass their tests without root', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const project = tempDir()
    chmodSync(project, 0o755)
    await installProject(project, [])
    for (const example of ['job-runner', 'signed-jobs']) copyAsJavaScript(project, example)
    // Node may lie in the home of root.
    const node = join(project, 'node')
    copyFileSync(process.execPath, node)

    const { stdout } = spawnSync(node, ['--test', '--test-reporter=tap', 'signed-jobs/signed-jobs.test.js'], {
      cwd: project,
      uid: NOBODY,
      gid: NOBODY,
      env: { PATH: '/usr/bin:/bin' },
      encoding: 'utf8',
      timeout: BUILD_LIMIT_MS,
    })
    expect(stdout).toMatch(/^# pass 14\n# fail 0$/m)
  })
})
