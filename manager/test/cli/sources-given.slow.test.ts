import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { readSecretSourceFlags } from '../../packages/cli/src/flags/source-flags.ts'
import { answerOf, operate } from '../cluster/support/operator-command.ts'
import { mockVault } from '../support/mock-vault.ts'

const given = (...sources: readonly string[]): ReturnType<typeof readSecretSourceFlags> =>
  readSecretSourceFlags({ options: { 'secret-source': sources }, positionals: [], rest: [] })

describe('--secret-source', () => {
  it('"secret create --from" reads the value from a directory source or a Vault source', async () => {
    const [directory, files] = [tempDir(), tempDir()]
    const vault = await mockVault(null)
    vault.secrets.set('db/prod', { password: 'crane' })
    writeFileSync(join(files, 'password'), 'heron')
    writeFileSync(join(files, 'token'), `${vault.token}\n`, { mode: 0o600 })
    const sources = given(
      `name=files,directory=${files}`,
      `name=vault,address=${vault.address},token-file=${join(files, 'token')}`,
    )
    await using manager = await openManager({ directory, listen: '127.0.0.1:0', sources })
    const create = async (name: string, from: string) =>
      await operate(['secret', 'create', name, '--from', from, '--data', directory, '--json'], 'not read')
    expect([
      answerOf(await create('one', 'files:password')),
      answerOf(await create('two', 'vault:db/prod#password')),
    ]).toMatchObject([
      { name: 'one', sizeBytes: 5, labels: { 'leastwise.from': 'files:password' } },
      { name: 'two', sizeBytes: 5 },
    ])
    expect((await create('three', 'other:password')).stderr).toContain('USAGE')
    expect(manager.secrets.list()).toHaveLength(2)
  })

  it.each([
    ['', 'each part once'],
    ['/etc/secrets', 'each part once'],
    ['name=a,name=b,directory=/x', 'each part once'],
    ['name=a,directory=', 'each part once'],
    ['directory=/x', 'has a name'],
    ['name=a', 'has a name'],
    ['name=a,identity-file=/x', 'has a name'],
    ['name=a,directory=/x,address=https://vault.example', 'has a name'],
    ['name=a,address=https://vault.example,token=heron', 'has a name'],
    ['name=a b,directory=/x', 'the name of a source is a letter'],
    ['name=a,address=https://vault.example,mount=..', 'mount has to be a path'],
    ['name=a,address=https://vault.example,server-roots=/missing', 'does not exist'],
  ])('refuses the source definition %o, and gives the reason', (text, why) => {
    expect(() => given(text)).toThrowCode('USAGE')
    expect(() => given(text)).toThrow(why)
    expect(() => given(text)).not.toThrow('heron')
  })

  it('refuses two sources with the same name', () => {
    expect(() => given('name=a,directory=/x', 'name=a,directory=/y')).toThrow('two sources have the same name')
  })
})
