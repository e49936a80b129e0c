import { join } from 'node:path'
import { anyOf, type KeyWrapper } from 'leastwise/raftlog'
import { createLog, openLog } from 'leastwise/raftlog/node'
import { describe, expect, it, vi } from 'vitest'
import { DATA, KEY, MemoryKeys, open, setUp, wrapperFor } from '../../../packages/raftlog/envelope/envelope-bed.ts'
import { tempDir } from '../../../support/temp-dir.ts'

/** Like a key of AWS KMS, it throws for the ciphertext of another key. */
function kmsKey(byte: number, id = `kms-${byte}`) {
  const { wrap, unwrap } = wrapperFor(byte)
  const strictly: KeyWrapper['unwrap'] = async (wrapped) =>
    (await unwrap(wrapped)) ?? (await Promise.reject(new Error('IncorrectKeyException')))
  return { id, wrap, unwrap: vi.fn(strictly) }
}

describe('a KMS that throws for the ciphertext of another key', () => {
  it.each([
    ['another key of the KMS', kmsKey(2), kmsKey(1)],
    ['a key with the same id', kmsKey(2, 'kms'), kmsKey(1, 'kms')],
    ['an unlock key', kmsKey(2), KEY],
  ])('lets the pair move an envelope from %s', async (_, next, former) => {
    const { keys, record } = await setUp({ unlockKey: former })
    await open(keys, { unlockKey: [next, former] })
    const moved = keys.bytes
    await open(keys, { unlockKey: [next, former] })
    expect(keys.bytes).toBe(moved)
    expect((await open(keys, { unlockKey: next })).decrypt('1', record)).toEqual(DATA)
    await expect(open(keys, { unlockKey: former })).rejects.toThrow(/IncorrectKey|do not open/)
  })

  it('gets no such ciphertext from the pair', async () => {
    const [next, former] = [kmsKey(2), kmsKey(1)]
    const { keys } = await setUp({ unlockKey: former })
    for (const _start of [1, 2]) await open(keys, { unlockKey: [next, former] })
    const results = [next, former].flatMap(({ unwrap }) => unwrap.mock.settledResults)
    expect(results.filter(({ type }) => type !== 'fulfilled')).toEqual([])
  })

  it('lets the pair open with a key that has a new id, while the old id no longer works', async () => {
    const former = kmsKey(1)
    const { keys, record } = await setUp({ unlockKey: former })
    former.unwrap.mockRejectedValue(new Error('the alias is deleted'))
    expect((await open(keys, { unlockKey: [kmsKey(1, 'renamed'), former] })).decrypt('1', record)).toEqual(DATA)
  })

  it.each([0, 1])('reports the outage of the needed key at place %i of the pair, and stores nothing', async (at) => {
    const pair = [kmsKey(2), kmsKey(1)]
    const { keys } = await setUp({ unlockKey: pair[at]! })
    const before = keys.bytes
    pair[at]!.unwrap.mockRejectedValue(new Error('throttled'))
    await expect(open(keys, { unlockKey: pair })).rejects.toThrow('throttled')
    expect(keys.bytes).toBe(before)
  })

  it.each([0, 1])('reports the outage of the needed key at place %i if both keys have one id', async (at) => {
    const pair = [kmsKey(2, 'same'), kmsKey(1, 'same')]
    const { keys } = await setUp({ unlockKey: pair[at]! })
    pair[at]!.unwrap.mockRejectedValue(new Error('throttled'))
    pair[1 - at]!.unwrap.mockResolvedValue(null)
    await expect(open(keys, { unlockKey: pair })).rejects.toThrow('throttled')
  })

  it('lets a log open with both keys before and after its move', async () => {
    const [next, former] = [kmsKey(2), kmsKey(1)]
    const place = { directory: join(tempDir(), 'log'), clusterId: 'c', logId: 'n1', keys: new MemoryKeys() }
    await (await createLog({ ...place, wrapper: anyOf([former]) })).close()
    for (const lastIndex of [1n, 2n]) {
      await using log = await openLog({ ...place, wrapper: anyOf([next, former]) })
      await log.rewrap(anyOf([next]))
      await log.append([DATA])
      expect(log.lastIndex).toBe(lastIndex)
    }
  })
})
