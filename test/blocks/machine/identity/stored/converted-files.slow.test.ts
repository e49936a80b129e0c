import { readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { newGrant } from '../../support.ts'

type Convert = (text: string) => Buffer | string

/** Rewrites a file of a server whose last change is an eviction. `start` resolves with the number of evictions. */
async function serverWith(file: string, convert: Convert) {
  const directory = tempDir()
  const start = async (): Promise<number> => {
    await using ca = await openCa({ directory })
    await using _ = await openIdentity({ directory, ca })
    return (await ca.evictedNodes()).length
  }
  await start()
  const first = await openCa({ directory })
  await first.evict(newGrant().nodeId)
  await first.close()
  const path = join(directory, file)
  writeFileSync(path, convert(readFileSync(path, 'utf8')))
  return { path, start }
}

describe.each([
  ['ca.state', 'STATE_FILE_DAMAGED'],
  ['identity.key', 'KEY_FILE_MALFORMED'],
])('the file %s', (file, code) => {
  it.each<[string, Convert, string]>([
    ['CRLF', (text) => text.replaceAll('\n', '\r\n'), 'with LF'],
    ['CR', (text) => text.replaceAll('\n', '\r'), 'with LF'],
    ['a BOM', (text) => `\ufeff${text}`, 'without a byte order mark'],
    ['UTF-16LE', (text) => Buffer.from(`\ufeff${text}`, 'utf16le'), 'UTF-8'],
    ['UTF-16BE', (text) => Buffer.from(text, 'utf16le').swap16(), 'UTF-8'],
    ['an empty first line', (text) => `\n${text}`, 'empty lines'],
    ['an empty last line', (text) => `${text}\n`, 'empty lines'],
    ['trailing spaces', (text) => text.replaceAll('\n', ' \n'), 'spaces'],
    ['binary damage that includes a CR', (text) => `${text}\x81\r\n`, 'backup'],
    ['foreign text', () => 'Not found\r\n', 'backup'],
  ])('with %s is refused by a message that names the remedy', async (_, convert, words) => {
    const refused = (await serverWith(file, convert)).start()
    await expect(refused).rejects.toThrowCode(code)
    await expect(refused).rejects.toThrow(words)
  })

  it('is refused as unsafe if it is a symbolic link', async () => {
    const { path, start } = await serverWith(file, String)
    const elsewhere = join(tempDir(), file)
    renameSync(path, elsewhere)
    symlinkSync(elsewhere, path)
    await expect(start()).rejects.toThrowCode('KEY_FILE_UNSAFE')
  })
})

it('a key file without its line end is refused by a message that names the cause', async () => {
  const { start } = await serverWith('identity.key', (text) => text.trimEnd())
  await expect(start()).rejects.toThrow('LF at the end of each line')
})

it('a state file with spaces in place of its last line end keeps its last eviction', async () => {
  const { start } = await serverWith('ca.state', (text) => `${text.trimEnd()}  `)
  expect(await start()).toBe(1)
})

it('an empty state file is refused by a message that names the cause', async () => {
  const { start } = await serverWith('ca.state', () => '')
  await expect(start()).rejects.toThrow('ca.state is empty')
})
