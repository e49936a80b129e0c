import { expect, it, vi } from 'vitest'
import { createLog, openLog } from '../../../../blocks/log/src/open/open-log.ts'
import { MemoryKeys, wrapperFor } from '../../../packages/raftlog/envelope/envelope-bed.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { readAll, utf8 } from '../support/log-support.ts'

vi.mock('node:timers/promises', async (original) => ({ ...(await original()), setTimeout: async () => undefined }))

async function createLogWithEntry() {
  const keys = new MemoryKeys()
  const options = { directory: tempDir(), clusterId: 'cluster', logId: 'log', keys }
  const log = await createLog({ ...options, wrapper: wrapperFor(1) })
  await log.append([utf8('a')])
  const readWithKey = async (keyNumber: number): Promise<string[]> => {
    await log.close()
    await using reopened = await openLog({ ...options, wrapper: wrapperFor(keyNumber) })
    return await readAll(reopened)
  }
  return { log, keys, readWithKey }
}

it('changes the key although the first reads of the new ring fail or lag', async () => {
  const { log, keys, readWithKey } = await createLogWithEntry()
  vi.spyOn(keys, 'save').mockImplementationOnce(async (bytes) => {
    vi.spyOn(keys, 'load').mockRejectedValueOnce(new Error('reset')).mockResolvedValueOnce(keys.bytes)
    keys.bytes = bytes
  })
  await log.rewrap(wrapperFor(2))
  expect(await readWithKey(2)).toEqual(['1:1:a'])
})

it('keeps the former key if the new ring never arrives', async () => {
  const { log, keys, readWithKey } = await createLogWithEntry()
  vi.spyOn(keys, 'save').mockResolvedValueOnce(undefined)
  await expect(log.rewrap(wrapperFor(2))).rejects.toThrowCode('STORE_FAILED')
  expect(await readWithKey(1)).toEqual(['1:1:a'])
})
