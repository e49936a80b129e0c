import { join } from 'node:path'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { ownWrapper } from '../../../../packages/base/src/copies/unwrapped-keys.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'

it('the encryption key of a key file is wiped after each save and each load', async () => {
  const node = await (await testCluster()).issue()
  const { privateKey, certificateChain, trustBundle } = node
  const content = { privateKey, certificateChain, trustBundle, companion: {} }
  const keys: Uint8Array[] = []
  const watched = ownWrapper({
    id: 'watched',
    wrap: (key: Uint8Array) => {
      keys.push(key)
      return clearWrapper.wrap(key)
    },
    unwrap: async (wrapped: Uint8Array) => {
      const key = await clearWrapper.unwrap(wrapped)
      if (key !== null) keys.push(key)
      return key
    },
  })
  const file = await openKeyFile(join(tempDir(), 'node.key'))
  await file.save(content, watched)
  expect(await file.load(watched)).toEqual(content)
  expect(keys).toHaveLength(2)
  expect(keys.every((key) => key.every((byte) => byte === 0))).toBe(true)
})
