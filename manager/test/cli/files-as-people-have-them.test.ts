import { chmodSync, lchownSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, formatUnlockKey, parseJoinToken } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { UTF16_FILES } from '../../../test/support/messy-files.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { readHsmFlags } from '../../packages/cli/src/flags/ca/hsm-flags.ts'
import type { ParsedArguments } from '../../packages/cli/src/flags/command.ts'
import { readUnlockKey } from '../../packages/cli/src/flags/input/unlock-key.ts'
import { readJoinToken } from '../../packages/cli/src/flags/joining/token-flags.ts'
import { readTunnelFlags } from '../../packages/cli/src/flags/tunnel-flags.ts'
import { prepareDataDirectory } from '../../packages/contract/src/system/files/data-directory.ts'
import { checkJsonText } from '../../packages/contract/src/system/files/typed-text.ts'
import { readCredentialFile } from '../../packages/manager/src/sources/credential-file.ts'
import { refuseSealedNames } from '../../packages/operator/src/plain-value-guard.ts'
import { checkRegistryLogins } from '../../packages/runner/src/containers/images/registry-logins.ts'

const NOBODY = 65_534
const TOKEN = `SWMTKN-1-${'1'.repeat(50)}-${'2'.repeat(25)}`
const given = (options: ParsedArguments['options']): ParsedArguments => ({ options, positionals: [], rest: [] })
const fileOf = (content: string | Uint8Array): string => {
  const path = join(tempDir(), 'file')
  writeFileSync(path, content, { mode: 0o600 })
  return path
}

/** What people have around one line that matters. */
const around = (text: string): readonly (string | Buffer)[] => [
  text,
  `${text}\r\n`,
  `\ufeff${text}\n\n`,
  Buffer.from(`# für Köln\n${text}\n`, 'latin1'),
  `"${text}"`,
  `Here it is:\n\n    ${text}\n\nKeep it safe.\n`,
]

describe('a join token file', () => {
  it('finds the join token even if the file has other text around the token', () => {
    for (const content of around(TOKEN)) expect(readJoinToken(given({ 'token-file': fileOf(content) }))).toBe(TOKEN)
    expect(readJoinToken(given({ token: ` "${TOKEN}"\n` }))).toBe(TOKEN)
  })

  it('reports a missing token if the file is empty', () => {
    expect(() => readJoinToken(given({ 'token-file': fileOf('\r\n') }))).toThrowCode('TOKEN_NEEDED')
  })

  it('refuses a file that contains two different tokens', () => {
    const file = fileOf(`worker ${TOKEN}\nmanager ${TOKEN.replace('2', '3')}\n`)
    expect(() => readJoinToken(given({ 'token-file': file }))).toThrowCode('USAGE')
  })
})

describe('an unlock key', () => {
  it('finds the unlock key on standard input even if other text surrounds the key', async () => {
    using key = createUnlockKey(systemRandom)
    const text = formatUnlockKey(key)
    for (const content of around(text)) {
      const typed = await readUnlockKey(() => Promise.resolve(Uint8Array.from(Buffer.from(content))))
      expect(new TextDecoder().decode(typed)).toBe(text)
    }
  })
})

describe('the PIN of an HSM', () => {
  const pinIn = (content: string | Uint8Array): string | undefined =>
    readHsmFlags(given({ 'hsm-library': 'p11.so', 'hsm-token': 't', 'hsm-key': 'k', 'hsm-pin-file': fileOf(content) }))
      ?.pin

  it('reads the PIN from a file that has a single line', () => {
    for (const content of ['1234', '1234\r\n', '\ufeff1234\n\n']) expect(pinIn(content)).toBe('1234')
    expect(() => pinIn('1234\n5678\n')).toThrowCode('USAGE')
    expect(() => pinIn('\r\n')).toThrowCode('USAGE')
  })

  it.each(UTF16_FILES)('refuses a file in %s, because a wrong PIN could lock the HSM', (_name, save) => {
    expect(() => pinIn(save('1234'))).toThrow('save it as UTF-8')
  })
})

describe.each(UTF16_FILES)('a file in %s', (_name, save) => {
  it('is refused by each reader, with a message that names UTF-8', async () => {
    expect(() => parseJoinToken(readJoinToken(given({ 'token-file': fileOf(save(TOKEN)) })))).toThrow('UTF-8')
    expect(() => readTunnelFlags(given({ 'tunnel-header': [`@${fileOf(save('X-Pass: 1'))}`] }))).toThrow('UTF-8')
    await expect(readCredentialFile(fileOf(save('hvs.token')), 'the file')).rejects.toThrow('UTF-8')
    await expect(checkRegistryLogins(fileOf(save('{"auths":{}}')))).rejects.toThrow('UTF-8')
  })

  it('is not sent as an import, because it could hold the value of a sealed secret', () => {
    expect(() => refuseSealedNames(['card'], { content: save('CARD=4242\n') })).toThrow('UTF-8')
  })
})

describe('a JSON file', () => {
  it.each([
    ['{\r\n"a": 1,\r\n}', 'a " is missing in line 3'],
    ['{\n"a": hunter2\n}', 'a value is missing or wrong in line 2'],
    ['{"a": 1,\n"a": 2}', 'a member appears twice in line 2'],
    ['{"a": 01}', 'a value is missing or wrong in line 1'],
  ])('with the text %j is refused by its line, and is not quoted', (text, problem) => {
    expect(() => checkJsonText(text, 'the file')).toThrow(new RegExp(`^the file is not JSON: ${problem}; correct it$`))
  })

  it('is called empty if it has only white space', () => {
    expect(() => checkJsonText('\r\n', 'the file')).toThrow('the file is empty')
  })

  it('may have each kind of number', () => {
    expect(() => checkJsonText('[0, -1.5, 2e10, 3E-2]', 'the file')).not.toThrow()
  })

  it('of Docker may have a field twice, and its mistakes are named by their line', async () => {
    await checkRegistryLogins(fileOf('{"auths":{},"auths":{}}'))
    await expect(checkRegistryLogins(fileOf('{\n"auths": {}\n"a": 1}'))).rejects.toThrow('in line 3')
  })
})

describe('a data directory that is a symbolic link', () => {
  it('accepts a symbolic link to a directory', requires('POSIX'), () => {
    const [home, link] = [tempDir(), join(tempDir(), 'link')]
    symlinkSync(home, link)
    expect(() => prepareDataDirectory(link)).not.toThrow()
    writeFileSync(join(home, 'file'), '')
    chmodSync(home, 0o777)
    expect(() => prepareDataDirectory(link)).toThrowCode('DATA_DIRECTORY_OPEN')
  })

  it('refuses a symbolic link to a missing directory with DATA_DIRECTORY_MISSING', requires('POSIX'), () => {
    const link = join(tempDir(), 'link')
    symlinkSync('/nowhere/at/all', link)
    expect(() => prepareDataDirectory(link)).toThrowCode('DATA_DIRECTORY_MISSING')
  })

  it('refuses a symbolic link that another user owns (needs root)', requires('root'), () => {
    const [home, link] = [tempDir(), join(tempDir(), 'link')]
    symlinkSync(home, link)
    lchownSync(link, NOBODY, NOBODY)
    expect(() => prepareDataDirectory(link)).toThrowCode('DATA_DIRECTORY_FOREIGN')
  })
})
