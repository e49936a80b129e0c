import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isOpenToOthers } from '../../packages/secrets/src/node/exposed-files.ts'
import { tempDir } from '../support/temp-dir.ts'

it('a readable file in a private directory is not open to other users', () => {
  const path = join(tempDir(), 'file')
  writeFileSync(path, '')
  chmodSync(path, 0o644)
  expect(isOpenToOthers(path)).toBe(false)
})
