import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ROOT, readManifest } from '../../architecture/repository.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage, readPage } from '../support/user-project.ts'

describePeer('examples/pure-cluster of the installed package', lacksPackage(), () => {
  it('compiles in strict TypeScript, and prints what its README shows', { timeout: BUILD_LIMIT_MS }, async () => {
    const cwd = tempDir()
    await installProject(cwd, [`@types/node@${readManifest().devDependencies!['@types/node']}`])
    cpSync(join(cwd, 'node_modules/leastwise/examples/pure-cluster'), join(cwd, 'pure-cluster'), { recursive: true })
    const run = (...args: readonly string[]) =>
      spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: BUILD_LIMIT_MS })

    const tsc = join(ROOT, 'node_modules/typescript-native/bin/tsc')
    expect(run(tsc, '-p', 'pure-cluster', '--exactOptionalPropertyTypes', '--noUncheckedIndexedAccess')).toMatchObject({
      stdout: '',
      status: 0,
    })
    const [, stdout] = /main\.js\n([^`]+)/.exec(readPage('../examples/pure-cluster/README.md'))!
    expect(run('pure-cluster/main.js')).toMatchObject({ stdout, stderr: '', status: 0 })
  })
})
