import { expect, it } from 'vitest'
import { generateUnlockKey } from '../../packages/base/src/node/unlock-key.ts'
import { readUnlockKey } from '../../packages/cli/src/flags/unlock-key.ts'
import { isWiped } from '../support/watched-buffers.ts'

it('the command wipes the input from which it has read an unlock key', async () => {
  const key = generateUnlockKey()
  const input = new TextEncoder().encode(`${key}\n`)
  expect(new TextDecoder().decode(await readUnlockKey(() => Promise.resolve(input)))).toBe(key)
  expect(isWiped(input)).toBe(true)
})
