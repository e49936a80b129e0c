import { randomBytes } from 'node:crypto'
import { describe, expect, it, vi } from 'vitest'
import { openBox, sealBox } from '../../packages/base/src/node/storage-engines/blocks/aes-box.ts'
import { storeInParts } from '../../packages/base/src/node/storage-engines/blocks/record-parts.ts'

describe('the encrypted state of a block', () => {
  const key = randomBytes(32)
  const empty = sealBox(key, new Uint8Array(), 'ca')

  it('opens only with its key and its context', () => {
    expect(openBox(key, empty, 'ca')).toEqual(Buffer.alloc(0))
    expect(openBox(key, empty, 'identity')).toBe(null)
    for (const other of [randomBytes(32), key.subarray(1)]) expect(openBox(other, empty, 'ca')).toBe(null)
  })

  it('does not open if it is shorter than a nonce and a tag', () => {
    for (const length of [0, 15, 27]) expect(openBox(key, empty.subarray(0, length), 'ca')).toBe(null)
  })
})

describe('a record in parts', () => {
  const readOnly = async (index: number, text: string): Promise<unknown> => {
    const store = {
      read: () => Promise.resolve([{ index, record: Buffer.from(text) }]),
      append: vi.fn(),
      trim: vi.fn(),
    }
    return await storeInParts(store, (fault) => new Error(fault)).read(0)
  }

  it('counts as not written while a part is missing', async () => {
    expect(await readOnly(0, '0 0123456789abcdef 0 2\nfirst')).toEqual([])
  })

  it('is a gap if the store has lost its first part', async () => {
    await expect(readOnly(1, '0 0123456789abcdef 1 2\nsecond')).rejects.toThrow('gap')
  })

  it('is damaged without its header', async () => {
    await expect(readOnly(0, 'first')).rejects.toThrow('damage')
  })
})
