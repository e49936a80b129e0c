import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import { expect, it } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

function oldFile() {
  const directory = tempDir()
  const path = join(directory, 'file')
  writeFileSync(path, 'old')
  return { directory, path, temporary: `${path}.tmp` }
}

it('a replaced file has all pieces and is private', requires('POSIX'), async () => {
  const { directory, path, temporary } = oldFile()
  await replaceAtomically(path, temporary, [Buffer.from('n'), Buffer.from('ew')])
  expect([readFileSync(path, 'utf8'), statSync(path).mode & 0o777]).toEqual(['new', 0o600])
  expect(readdirSync(directory)).toEqual(['file'])
})

it('a failed replacement keeps the old content and leaves no temporary file', async () => {
  const { directory, path, temporary } = oldFile()
  function* failing() {
    yield Buffer.from('half')
    throw new Error('source failed')
  }
  await expect(replaceAtomically(path, temporary, failing())).rejects.toThrow('source failed')
  expect(readFileSync(path, 'utf8')).toBe('old')
  expect(readdirSync(directory)).toEqual(['file'])
})
