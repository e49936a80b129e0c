import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { watchBuffers } from '../../../../../test/support/watched-buffers.ts'
import { formatPrivateKey, parsePrivateKeyFile } from '../../../../packages/contract/src/system/files/private-key.ts'

it('a private key stays in no other buffer after it is written as PEM and read again', async () => {
  const key = exportPrivateKey(createNodeKey())
  const { result, copiesOf } = await watchBuffers(() => parsePrivateKeyFile(formatPrivateKey(key), 'the key'))
  expect(result).toEqual(key)
  expect(copiesOf(key, result)).toEqual([])
})
