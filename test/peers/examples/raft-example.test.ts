import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { BUILD_LIMIT_MS, enterProject, installProject, lacksPackage } from '../support/user-project.ts'

describePeer('the Raft cluster of the installed package', needs('root', 'unshare', 'ip') ?? lacksPackage(), () => {
  it('runs by its README', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const project = tempDir()
    await installProject(project, [])
    const readme = readFileSync(join(project, 'node_modules/leastwise/examples/raft/README.md'), 'utf8')

    // The shell of a page has no network.
    const installation = blocks(readme).find(({ text }) => text.includes('npm install'))!
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'], npm_config_audit: 'false' }
    await promisify(execFile)('bash', ['-ec', installation.text], { cwd: project, env, timeout: BUILD_LIMIT_MS })

    await using shell = await enterProject(join(project, 'raft'))
    expect(await shell.follow(readme)).toContain('the worker is evicted')
  })
})
