import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { MAX_COMPANIONS } from '../../../../blocks/mtls/src/key-file/key-file-content.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { memoryDisk } from '../support/memory-disk.ts'

const MEMBERS = {
  format: 'leastwise-key-file',
  version: 1,
  wrapper: 'clear',
  fileKey: 'AAAA',
  certificateChain: null,
  trustBundle: '',
  companion: {},
  nonce: 'A'.repeat(16),
  sealedKey: 'A'.repeat(24),
}
const companions = (length: number): object =>
  Object.fromEntries(Array.from({ length }, (_, at) => [`c${10 + at}`, '']))

async function inspect(changes: object): Promise<unknown> {
  const disk = memoryDisk()
  disk.put('/disk/key', new TextEncoder().encode(`${JSON.stringify({ ...MEMBERS, ...changes })}\n`))
  await using file = await openKeyFile('/disk/key', { files: disk.files() })
  return await file.inspect()
}

describe('before its decryption, a key file', () => {
  it('may have 16 companions', async () => {
    expect(await inspect({ companion: companions(MAX_COMPANIONS) })).toEqual({ locked: false, wrapperId: 'clear' })
  })

  it.each([
    ['17 companions', { companion: companions(MAX_COMPANIONS + 1) }],
    ['a companion with a path as its name', { companion: { '../a': '' } }],
    ['no companions', { companion: undefined }],
    ['null as its companions', { companion: null }],
    ['a number as its wrapper', { wrapper: 7 }],
    ['a control character in its wrapper', { wrapper: '\u001b[2J' }],
    ['a number as its file key', { fileKey: 7 }],
    ['a number as its chain', { certificateChain: 7 }],
    ['a number as its trust bundle', { trustBundle: 7 }],
    ['a short nonce', { nonce: 'AAAA' }],
    ['an unknown member', { more: 1 }],
  ])('is refused with %s', async (_, changes) => {
    await expect(inspect(changes)).rejects.toThrowCode('KEY_FILE_MALFORMED')
  })
})

it('a private directory in the place of a key file is refused', async () => {
  const path = join(tempDir(), 'key')
  mkdirSync(path, { mode: 0o700 })
  await using file = await openKeyFile(path)
  await expect(file.inspect()).rejects.toThrow('not a regular file')
})
