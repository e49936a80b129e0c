import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { formatPrivateKey, parsePrivateKeyFile } from '../../packages/contract/src/system/private-key.ts'
import { watchBuffers } from '../support/watched-buffers.ts'

it('a private key stays in no other buffer after it is written as PEM and read again', async () => {
  const key = exportPrivateKey(createNodeKey())
  const { result, copiesOf } = await watchBuffers(() => parsePrivateKeyFile(formatPrivateKey(key), 'the key'))
  expect(result).toEqual(key)
  expect(copiesOf(key, result)).toEqual([])
})
