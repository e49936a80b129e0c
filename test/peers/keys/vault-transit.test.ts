import { afterAll, beforeAll, expect, it } from 'vitest'
import type { PageShell } from '../../docs/page-shell.ts'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { BUILD_LIMIT_MS, readPage } from '../support/user-project.ts'

const tokenFor = (policy: string): string => `VAULT_TOKEN=$(vault token create -policy=${policy} -field=token)`

describePeer('with the transit engine of Vault', needs('root', 'unshare', 'ip', 'vault', 'openssl'), () => {
  let shell: PageShell
  const run = async (command: string): Promise<string> => await runCommand(shell, { line: 0, command, shown: '' })
  beforeAll(async () => {
    shell = await openPageMachine()
    await runPage(shell, readPage('../examples/recipes/vault.md'))
    await run('cp "$REPOSITORY/test/peers/support/vault-transit.mjs" cases.mjs')
  }, BUILD_LIMIT_MS)
  afterAll(async () => {
    await shell[Symbol.asyncDispose]()
  })

  it('the programs of the example start again under its policy, after Vault has rotated both keys', async () => {
    await run('vault policy write shop shop.hcl')
    for (const key of ['shop-kek', 'shop-root']) await run(`vault write -f transit/keys/${key}/rotate`)
    expect(await run(`${tokenFor('shop')} node envelope.mjs`)).toContain('a private entry')
    expect(await run(`${tokenFor('shop')} node ca.mjs`)).toContain('the role manager')
  })

  it.each([
    ['a CA signs nothing with a newer version of its key, until its root is rotated to it', 'rotated-root'],
    ['a CA names the padding that an RSA key needs', 'rsa-root'],
    ['an envelope moves from an unlock key to Vault, and on to another key of Vault', 'moved-envelope'],
  ])('%s', async (_, name) => {
    expect(await run(`node cases.mjs ${name}`)).toContain('passed')
  })

  it('a log refuses a lock whose token may only encrypt', async () => {
    await run('grep /encrypt/ shop.hcl | vault policy write encrypt -')
    expect(await run(`${tokenFor('encrypt')} node cases.mjs encryption-only`)).toContain('passed')
  })
})
