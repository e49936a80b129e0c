import { exportPrivateKey } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { clearWrapper } from '../../../../../blocks/mtls/src/key-file/key-file.ts'
import { signingKeys } from '../../../../../blocks/trust/src/node/publications/signing-keys.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { watchBuffers } from '../../../../support/watched-buffers.ts'

it('a signing key stays in no buffer after it is saved and loaded', async () => {
  const directory = tempDir()
  const { result, copiesOf } = await watchBuffers(async () => {
    const { id } = await signingKeys(directory, clearWrapper, []).create()
    return await signingKeys(directory, clearWrapper, []).find(id)
  })
  expect(copiesOf(exportPrivateKey(result!))).toEqual([])
})
