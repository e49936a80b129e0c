import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeCipherSuite } from 'leastwise/raftlog/node/parts'
import { expect, it } from 'vitest'
import { generateUnlockKey } from '../../../packages/base/src/node/unlock-key.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { cipherKeysOf, isWiped, watchBuffers } from '../../../test/support/watched-buffers.ts'
import { createWrapperFromUnlockKeyInput } from '../../packages/manager/src/keys/lock-wrapper.ts'
import { encryptLastSeenRecords } from '../../packages/manager/src/nodes/last-seen-file.ts'
import { readCredentialFile } from '../../packages/manager/src/sources/credential-file.ts'
import { parseVaultAnswer } from '../../packages/manager/src/sources/vault-answers.ts'
import { encryptRow } from '../../packages/manager/src/stores/replicas/rows.ts'

it('a manager keeps a typed unlock key in no buffer after forget', async () => {
  const text = generateUnlockKey()
  const input = new TextEncoder().encode(`${text}\n`)
  const { copiesOf } = await watchBuffers(() => createWrapperFromUnlockKeyInput(input).forget())
  expect(isWiped(input)).toBe(true)
  expect(copiesOf(Buffer.from(text.slice('SWMKEY-1-'.length), 'base64'))).toEqual([])
})

it('a manager wipes the keys that it derives for a row and for its file of sightings', async () => {
  const keys = await cipherKeysOf(nodeCipherSuite, () => {
    encryptRow(randomBytes(32), 'row', null)
    encryptLastSeenRecords([], [randomBytes(32)])
  })
  expect(keys.map(isWiped)).toEqual([true, true])
})

it('a manager wipes an answer of Vault when it has parsed it', () => {
  const body = Buffer.from('{"data":"maple"}')
  expect(parseVaultAnswer({ status: 200, headers: {}, body }).json).toEqual({ data: 'maple' })
  expect(isWiped(body)).toBe(true)
})

it('a manager keeps the credential file of a source in no buffer', async () => {
  const path = join(tempDir(), 'token')
  writeFileSync(path, 'a token for Vault', { mode: 0o600 })
  const { result, copiesOf } = await watchBuffers(async () => await readCredentialFile(path, 'the token file'))
  expect(result).toBe('a token for Vault')
  expect(copiesOf(result)).toEqual([])
})
