import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { createBlockWrapper } from '../../../../blocks/storage/src/block/aes-box.ts'
import { generateUnlockKey } from '../../../../packages/base/src/node/unlock-key.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { watchBuffers } from '../../../support/watched-buffers.ts'

const textOf = (unlockKey: string): string => unlockKey.slice('SWMKEY-1-'.length)

it('a new unlock key stays in no buffer, as bytes or as text', async () => {
  const { result, copiesOf } = await watchBuffers(generateUnlockKey)
  expect([...copiesOf(Buffer.from(textOf(result), 'base64')), ...copiesOf(textOf(result))]).toEqual([])
})

it('an open block keeps its unlock key in no buffer, as bytes or as text', async () => {
  const unlockKey = generateUnlockKey()
  const options = { directory: join(tempDir(), 'tokens'), trustBundle: (await testCluster()).root.pem, unlockKey }
  const { result, copiesOf } = await watchBuffers(async () => await openJoinTokens(options))
  const copies = [...copiesOf(Buffer.from(textOf(unlockKey), 'base64')), ...copiesOf(textOf(unlockKey))]
  await result.close()
  expect(copies).toEqual([])
})

it('the key wrapper of a block leaves no copy of the key that it unwraps', async () => {
  const [key, wrapper] = [randomBytes(32), createBlockWrapper(randomBytes(32), 'ca')]
  const { result, copiesOf } = await watchBuffers(async () => await wrapper.unwrap(await wrapper.wrap(key)))
  expect(result).toEqual(new Uint8Array(key))
  expect(copiesOf(key, result!)).toEqual([])
})
