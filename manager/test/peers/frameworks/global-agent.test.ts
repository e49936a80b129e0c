// The package `global-agent` replaces the agent of each request of its process.
import { execFile } from 'node:child_process'
import { copyFileSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { openssl } from '../../../../test/peers/support/openssl.ts'
import { BUILD_LIMIT_MS, installPackages } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const CERTIFICATE =
  'req -x509 -newkey ed25519 -nodes -subj /CN=public -addext subjectAltName=IP:127.0.0.1,DNS:localhost'

describePeer('a process with global-agent', needs('openssl'), () => {
  it.each([
    ['3.0.0', 'bootstrap'],
    ['4.1.10', 'bootstrap'],
    ['4.1.10', 'createGlobalProxyAgent'],
  ])(
    '%s and its %s gives no secret to the proxy or to an unverified server',
    { timeout: 2 * BUILD_LIMIT_MS },
    async (version, start) => {
      const cwd = tempDir()
      await installPackages(cwd, [`global-agent@${version}`])
      symlinkSync(
        resolve(import.meta.dirname, '../../../../node_modules/leastwise'),
        join(cwd, 'node_modules/leastwise'),
      )
      copyFileSync(join(import.meta.dirname, '../support/under-global-agent.mjs'), join(cwd, 'main.mjs'))
      await openssl(...CERTIFICATE.split(' '), '-keyout', join(cwd, 'key.pem'), '-out', join(cwd, 'cert.pem'))
      const options = { cwd, env: { NODE_EXTRA_CA_CERTS: 'cert.pem' }, timeout: BUILD_LIMIT_MS }
      const { stdout } = await promisify(execFile)(process.execPath, ['main.mjs', start], options)
      expect(stdout).toBe('the blocks work\nthe manager works\n')
    },
  )
})
