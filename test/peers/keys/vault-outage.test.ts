import { expect, it } from 'vitest'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { BUILD_LIMIT_MS, installProject, readPage } from '../support/user-project.ts'

const lack = needs('root', 'unshare', 'ip', 'vault', 'openssl') ?? lacksFormerRelease()

describePeer('while Vault with the root key is paused', lack, () => {
  it(
    'workers of this release and the last get new tasks, but after an eviction only when Vault continues',
    async () => {
      const former = tempDir()
      await installProject(former, [], await formerRelease())
      await using shell = await openPageMachine(BUILD_LIMIT_MS)
      await runPage(shell, readPage('../examples/recipes/vault.md'))
      const command = `cp "$REPOSITORY/test/peers/support/vault-outage.mjs" . && node vault-outage.mjs $VAULT_PID '${former}'`
      expect(await runCommand(shell, { line: 0, command, shown: '' })).toContain('passed')
    },
    2 * BUILD_LIMIT_MS,
  )
})
