import { IdentityError } from 'leastwise/identity'
import { RaftLogError } from 'leastwise/raftlog'
import { memoryAnchor } from 'leastwise/raftlog/parts'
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
  return { log, keys, options, readWithKey }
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

/** Lets a rotation fail in `save`. The result lets that ring reach the store. */
async function failRotation({ log, keys }: Awaited<ReturnType<typeof createLogWithEntry>>, error: Error) {
  const save = vi.spyOn(keys, 'save').mockRejectedValueOnce(error)
  const snapshot = async () => await Promise.resolve({ index: 1n, term: 1n, data: utf8('state') })
  await expect(log.rotateDek({ snapshot })).rejects.toThrow(error.message)
  const [lateRing] = save.mock.lastCall!
  return (): void => {
    keys.bytes = lateRing
  }
}

it.each([true, false])('stops after a save without an answer, and opens whole if it arrives: %s', async (arrives) => {
  const bed = await createLogWithEntry()
  const arrive = await failRotation(bed, new Error('timeout'))
  await expect(bed.log.append([utf8('b')])).rejects.toThrowCode('LOG_FAILED')
  if (arrives) arrive()
  // Under the new key, the snapshot has taken the place of the entry.
  await bed.log.close()
  await using reopened = await openLog({ ...bed.options, wrapper: wrapperFor(1) })
  const stored = [await readAll(reopened), (await reopened.loadSnapshot())?.index]
  expect(stored).toEqual(arrives ? [[], 1n] : [['1:1:a'], undefined])
})

it.each([new Error('timeout'), new RaftLogError('STORE_FAILED', 'timeout')])(
  'stops after a rewrap whose save may still arrive: $name',
  async (error) => {
    const { log, keys, readWithKey } = await createLogWithEntry()
    const save = vi.spyOn(keys, 'save').mockRejectedValueOnce(error)
    await expect(log.rewrap(wrapperFor(2))).rejects.toThrow('timeout')
    await expect(log.append([utf8('b')])).rejects.toThrowCode('LOG_FAILED')
    ;[keys.bytes] = save.mock.lastCall!
    expect(await readWithKey(2)).toEqual(['1:1:a'])
  },
)

it("reads the store after each failed save, which lets a manager's store undo that save", async () => {
  const { log, keys } = await createLogWithEntry()
  const load = vi.spyOn(keys, 'load')
  const save = vi.spyOn(keys, 'save').mockRejectedValueOnce(new Error('i/o error'))
  await expect(log.rewrap(wrapperFor(2))).rejects.toThrow('i/o error')
  expect(load.mock.invocationCallOrder.at(-1)).toBeGreaterThan(save.mock.invocationCallOrder[0]!)
})

it.each([
  new RaftLogError('DISK_FULL', 'the disk is full'),
  Object.assign(new Error('permission denied'), { code: 'EACCES' }),
  new IdentityError('KEY_FILE_WRITE_FAILED', 'cannot write the key file'),
])('goes on after the failed write of a file: $code', async (error) => {
  const bed = await createLogWithEntry()
  await failRotation(bed, error)
  await bed.log.append([utf8('b')])
  expect(await bed.readWithKey(1)).toEqual(['1:1:a', '2:1:b'])
})

it("goes on after an application's anchor has failed before the save", async () => {
  const real = memoryAnchor()
  const advance: typeof real.advance = async (head, ...rest) => {
    if (head.rings.length > 1) throw new Error('fetch failed')
    await real.advance(head, ...rest)
  }
  const anchor = { read: real.read, advance }
  const place = { directory: tempDir(), clusterId: 'cluster', logId: 'log', keys: new MemoryKeys() }
  await using log = await createLog({ ...place, wrapper: wrapperFor(1), anchoring: { anchor } })
  const snapshot = async () => await Promise.resolve({ index: 0n, term: 0n, data: utf8('') })
  await expect(log.rotateDek({ snapshot })).rejects.toThrowCode('ANCHOR_UNREACHABLE')
  await log.append([utf8('a')])
  expect(await readAll(log)).toEqual(['1:1:a'])
})
