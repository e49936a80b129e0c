import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { generateUnlockKey } from '../../../../../packages/base/src/node/unlock-key.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { isWiped, watchBuffers } from '../../../../../test/support/watched-buffers.ts'
import { readUnlockKey } from '../../../../packages/cli/src/flags/input/unlock-key.ts'
import { readUnlockKeyFileFlag } from '../../../../packages/cli/src/flags/input/unlock-key-file.ts'

it('the command wipes the input from which it has read an unlock key', async () => {
  const key = generateUnlockKey()
  const input = new TextEncoder().encode(`${key}\n`)
  expect(new TextDecoder().decode(await readUnlockKey(() => Promise.resolve(input)))).toBe(key)
  expect(isWiped(input)).toBe(true)
})

it('the command keeps the file of an unlock key in no buffer', async () => {
  const [unlockKey, path] = [generateUnlockKey(), join(tempDir(), 'key')]
  writeFileSync(path, unlockKey, { mode: 0o600 })
  const { result, copiesOf } = await watchBuffers(() =>
    readUnlockKeyFileFlag({ options: { 'unlock-key-file': path } } as never),
  )
  expect(result).toEqual({ unlockKey })
  expect(copiesOf(unlockKey)).toEqual([])
})
