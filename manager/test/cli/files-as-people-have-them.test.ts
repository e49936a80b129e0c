import { chmodSync, lchownSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, formatUnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import type { ParsedArguments } from '../../packages/cli/src/flags/command.ts'
import { readHsmFlags } from '../../packages/cli/src/flags/hsm-flags.ts'
import { readJoinToken } from '../../packages/cli/src/flags/token-flags.ts'
import { readUnlockKey } from '../../packages/cli/src/flags/unlock-key.ts'
import { prepareDataDirectory } from '../../packages/contract/src/system/data-directory.ts'

const NOBODY = 65_534
const TOKEN = `SWMTKN-1-${'1'.repeat(50)}-${'2'.repeat(25)}`
const given = (options: ParsedArguments['options']): ParsedArguments => ({ options, positionals: [], rest: [] })
const fileOf = (content: string | Uint8Array): string => {
  const path = join(tempDir(), 'file')
  writeFileSync(path, content, { mode: 0o600 })
  return path
}
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')

/** What people have around one line that matters. */
const around = (text: string): readonly (string | Buffer)[] => [
  text,
  `${text}\r\n`,
  `\ufeff${text}\n\n`,
  utf16(`${text}\r\n`),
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
    for (const content of ['1234', '1234\r\n', '\ufeff1234\n\n', utf16('1234\r\n')]) expect(pinIn(content)).toBe('1234')
    expect(() => pinIn('1234\n5678\n')).toThrowCode('USAGE')
    expect(() => pinIn('\r\n')).toThrowCode('USAGE')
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
