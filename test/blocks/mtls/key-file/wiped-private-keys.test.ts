import { join } from 'node:path'
import { createNodeKey, exportPrivateKey, openKeyFile, openSigner } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { watchBuffers } from '../../../support/watched-buffers.ts'

describe('a private key stays in no other buffer', () => {
  it('after its export', async () => {
    const { result, copiesOf } = await watchBuffers(() => exportPrivateKey(createNodeKey()))
    expect(copiesOf(result)).toEqual([])
  })

  it('after a signer is opened with it', async () => {
    const key = exportPrivateKey(createNodeKey())
    expect((await watchBuffers(() => openSigner(key))).copiesOf(key)).toEqual([])
  })

  it('after a key file is saved and loaded', async () => {
    const privateKey = exportPrivateKey(createNodeKey())
    const file = await openKeyFile(join(tempDir(), 'node.key'))
    const { result, copiesOf } = await watchBuffers(async () => {
      await file.save({ privateKey, certificateChain: null, trustBundle: '', companion: {} }, clearWrapper)
      return (await file.load(clearWrapper))!.privateKey
    })
    expect(result).toEqual(privateKey)
    expect(copiesOf(privateKey, result)).toEqual([])
  })
})
