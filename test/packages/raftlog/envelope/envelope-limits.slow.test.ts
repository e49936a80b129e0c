import { join } from 'node:path'
import { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
import { expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { DATA, open, setUp, wrapperFor } from './envelope-bed.ts'

it('an envelope stops rotating at 256 data keys, which still fit in a key file, and goes on after prune', async () => {
  const { keys, envelope, record } = await setUp()
  for (let count = 1; count < 256; count += 1) await envelope.rotate()
  await expect(envelope.rotate()).rejects.toThrow(/256 data keys.*call prune/)

  const file = fileKeyStore(join(tempDir(), 'keys'))
  await file.save(keys.bytes!, wrapperFor(1))
  const restarted = await open(file)
  expect(await restarted.prune([record])).toBe(1)
  await restarted.rotate()
  expect(restarted.decrypt('1', record)).toEqual(DATA)
})

it('an envelope encrypts a snapshot of 17 MiB as one record, and refuses more than 1 GiB', async () => {
  const { envelope } = await setUp()
  const snapshot = Buffer.alloc(17 << 20, 'state')
  expect(snapshot.equals(envelope.decrypt('snapshot', envelope.encrypt('snapshot', snapshot)))).toBe(true)
  expect(() => envelope.encrypt('snapshot', new Uint8Array(2 ** 30 + 1))).toThrow(/at most 1 GiB/)
})
