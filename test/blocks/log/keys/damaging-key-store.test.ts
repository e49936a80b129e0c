import { describe, expect, it, vi } from 'vitest'
import { DATA, MemoryKeys, NEXT_KEY, open, setUp, wrapperFor } from '../../../packages/raftlog/envelope/envelope-bed.ts'
import type { Damage } from '../../../support/damaging-store.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const ROTATION = { snapshot: async () => ({ index: 1n, term: 1n, data: utf8('state') }) }

async function createLogWithEntry() {
  const disk = crashDisk()
  const parts = { keys: new MemoryKeys(), wrapper: wrapperFor(1) }
  const log = await createOn(disk, parts)
  await log.append([utf8('a')])
  const readAfterRestart = async (): Promise<string[]> => {
    await log.close()
    return await readAll(await openOn(disk, parts))
  }
  return { log, keys: parts.keys, readAfterRestart }
}

describe.each<[string, Damage]>([
  ['cuts', (bytes) => bytes.slice(0, -20)],
  ['pads', (bytes) => Uint8Array.of(...bytes, 0, 0)],
  ['changes a byte of', (bytes) => bytes.with(-1, bytes.at(-1)! ^ 1)],
  ['converts', (bytes) => Buffer.from(Buffer.from(bytes).toString())],
])('if the key store %s the new ring', (_name, damage) => {
  function damageNextSave(keys: MemoryKeys): void {
    vi.spyOn(keys, 'save').mockImplementationOnce(async (bytes) => {
      keys.bytes = damage(bytes)
    })
  }

  it.each(['lock', 'rewrap'] as const)('%s of a log rejects, and the former key stays', async (method) => {
    const { log, keys, readAfterRestart } = await createLogWithEntry()
    damageNextSave(keys)
    await expect(log[method](wrapperFor(2), ROTATION)).rejects.toThrowCode('STORE_FAILED')
    await log.append([utf8('b')])
    expect(await readAfterRestart()).toEqual(['1:1:a', '2:1:b'])
  })

  it('and the former one too, the log stops and keeps its files', async () => {
    const { log, keys, readAfterRestart } = await createLogWithEntry()
    const backup = keys.bytes
    damageNextSave(keys)
    damageNextSave(keys)
    await expect(log.lock(wrapperFor(2), ROTATION)).rejects.toThrowCode('STORE_FAILED')
    await expect(log.append([utf8('b')])).rejects.toThrowCode('LOG_FAILED')
    keys.bytes = backup
    expect(await readAfterRestart()).toEqual(['1:1:a'])
  })

  it('rotate of an envelope rejects, and the former key stays', async () => {
    const { keys, envelope, record } = await setUp()
    damageNextSave(keys)
    await expect(envelope.rotate(NEXT_KEY)).rejects.toThrowCode('STORE_FAILED')
    expect((await open(keys)).decrypt('1', record)).toEqual(DATA)
  })
})
