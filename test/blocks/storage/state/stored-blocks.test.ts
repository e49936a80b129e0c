import { randomBytes } from 'node:crypto'
import { describe, expect, it, vi } from 'vitest'
import { openBox, sealBox } from '../../../../blocks/storage/src/block/aes-box.ts'
import { ALWAYS_IN_PARTS } from '../../../../blocks/storage/src/state/store-calls/part-format.ts'
import { storeInParts } from '../../../../blocks/storage/src/state/store-calls/record-parts.ts'

describe('the encrypted state of a block', () => {
  const key = randomBytes(32)
  const empty = sealBox(key, new Uint8Array(), 'ca')

  it('opens only with its key and its context', () => {
    expect(openBox(key, empty, 'ca')).toEqual(Buffer.alloc(0))
    expect(openBox(key, empty, 'identity')).toBe(null)
    for (const other of [randomBytes(32), key.subarray(1)]) expect(openBox(other, empty, 'ca')).toBe(null)
  })

  it('does not open if it is shorter than a nonce and a tag', () => {
    for (const length of [0, 15]) expect(openBox(key, empty.subarray(0, length), 'ca')).toBe(null)
    // The nonce ends with the first byte of the tag, so both would fit into one byte less.
    let box = empty
    while (box[11] !== box[12]) box = sealBox(key, new Uint8Array(), 'ca')
    expect(openBox(key, Buffer.concat([box.subarray(0, 11), box.subarray(12)]), 'ca')).toBe(null)
  })
})

describe('a record in parts', () => {
  const readOnly = async (index: number, text: string): Promise<unknown> => {
    const store = {
      read: () => Promise.resolve([{ index, record: Buffer.from(text) }]),
      append: vi.fn(),
      trim: vi.fn(),
    }
    return await storeInParts(store, (fault) => new Error(fault), ALWAYS_IN_PARTS).read(0)
  }

  it('counts as not written while a part is missing', async () => {
    expect(await readOnly(0, '0 0123456789abcdef 0 2\nfirst')).toEqual([])
  })

  it('is a gap if the store has lost its first part', async () => {
    await expect(readOnly(1, '0 0123456789abcdef 1 2\nsecond')).rejects.toThrow('gap')
  })

  it('is not read from a store that has replaced a known record', async () => {
    const recordsOf = (...texts: string[]) => texts.map((text, index) => ({ index, record: Buffer.from(text) }))
    const read = vi.fn().mockResolvedValue(recordsOf('0 0123456789abcdef 0 1\nother', 'damaged'))
    read.mockResolvedValueOnce(recordsOf('0 0123456789abcdef 0 1\nfirst'))
    const store = storeInParts({ read, append: vi.fn(), trim: vi.fn() }, (fault) => new Error(fault), ALWAYS_IN_PARTS)
    expect(await store.read(0)).toHaveLength(1)
    expect(await store.read(0)).toEqual([])
  })

  it('is damaged without its header', async () => {
    await expect(readOnly(0, 'first')).rejects.toThrow('damage')
  })
})
