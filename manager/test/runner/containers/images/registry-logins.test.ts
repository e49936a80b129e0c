import { writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import {
  checkRegistryLogins,
  findRegistryLogin,
} from '../../../../packages/runner/src/containers/images/registry-logins.ts'

const LOGIN = { username: 'shop', password: 'pass:word' }
const auth = btoa('shop:pass:word')

const HELPER = `#!/bin/sh
read -r registry
case $1:$registry in
  get:registry.test | get:https://index.docker.io/v1/) echo '{"Username":"helper","Secret":"from-the-helper"}' ;;
  get:token.test) echo '{"Username":"<token>","Secret":"refresh"}' ;;
  get:broken.test) echo 'the password is from-the-helper'; exit 1 ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac`

/** Writes a `config.json`, and puts the credential helper `own` on the PATH. */
function writeConfig(content: object): string {
  const directory = tempDir()
  writeFileSync(join(directory, 'docker-credential-own'), HELPER, { mode: 0o755 })
  vi.stubEnv('PATH', `${directory}${delimiter}${process.env['PATH']}`)
  onTestFinished(() => {
    vi.unstubAllEnvs()
  })
  writeFileSync(join(directory, 'config.json'), `\uFEFF${JSON.stringify(content)}\r\n`, { mode: 0o600 })
  return join(directory, 'config.json')
}

describe('the logins of Docker', () => {
  it.each([
    ['registry.test:443', 'registry.test/app'],
    ['HTTPS://Registry.Test/v2/', 'registry.test/app'],
    ['http://127.0.0.1:80', '127.0.0.1/app'],
    ['[0::1]:5000', '[::1]:5000/app'],
    ['https://index.docker.io/v1/', 'docker.io/library/app'],
  ])('the entry %s is the login for %s', async (key, name) => {
    expect(await findRegistryLogin(writeConfig({ auths: { [key]: { auth } } }), name)).toEqual(LOGIN)
  })

  it.each([
    ['registry.test:5000', 'registry.test/app'],
    ['intranet', 'docker.io/library/app'],
  ])('the entry %s is not the login for %s', async (key, name) => {
    expect(await findRegistryLogin(writeConfig({ auths: { [key]: { auth } } }), name)).toBeUndefined()
  })

  it.each<[object, object]>([
    [{ auths: { 'registry.test': LOGIN } }, LOGIN],
    [{ 'registry.test': { auth, email: 'shop@example.com' } }, LOGIN],
    [{ auths: { 'registry.test': { auth: btoa('0000:'), identitytoken: 'refresh' } } }, { identityToken: 'refresh' }],
    [{ auths: { 'registry.test': { registrytoken: 'bearer' } } }, { registryToken: 'bearer' }],
    [{ auths: { 'registry.test': {} }, credsStore: 'own' }, { password: 'from-the-helper' }],
    [{ auths: { 'registry.test': { auth } }, credHelpers: { 'registry.test': 'own' } }, { username: 'helper' }],
    [{ credHelpers: { 'registry.test': 'own' }, credsStore: 'missing' }, { username: 'helper' }],
    [{ auths: { 'registry.test': { auth } }, credsStore: 'missing' }, LOGIN],
  ])('the file %j gives a login', requires('POSIX'), async (content, login) => {
    const path = writeConfig(content)
    await checkRegistryLogins(path)
    expect(await findRegistryLogin(path, 'registry.test/app')).toMatchObject(login)
  })

  it('a credential helper gives a token, the login for Docker Hub, or nothing', requires('POSIX'), async () => {
    const path = writeConfig({ credsStore: 'own' })
    expect(await findRegistryLogin(path, 'token.test/app')).toMatchObject({ identityToken: 'refresh' })
    expect(await findRegistryLogin(path, 'docker.io/library/app')).toMatchObject({ username: 'helper' })
    expect(await findRegistryLogin(path, 'public.test/app')).toBeUndefined()
  })

  it.each([
    ['own', /helper fails, so try "docker-credential-own get" as this user$/],
    ['missing', /put its credential helper docker-credential-missing on the PATH$/],
    ['../own', /correct the name of its credential helper$/],
  ])(
    'an entry that the credential helper %s cannot fill is refused with the cause',
    requires('POSIX'),
    async (credsStore, message) => {
      await expect(checkRegistryLogins(writeConfig({ auths: { 'broken.test': {} }, credsStore }))).rejects.toThrow(
        message,
      )
    },
  )
})
