import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { IdentityError } from 'leastwise/identity'
import { expect, it, vi } from 'vitest'
import { openBox, openInSlices, sealBox } from '../../../../../blocks/storage/src/block/aes-box.ts'
import { openBlock } from '../../../../../blocks/storage/src/block/open-block.ts'
import { joinBox, sealList } from '../../../../../blocks/storage/src/block/seal-list.ts'
import { warnIfLarge } from '../../../../../blocks/storage/src/state/commits/snapshots.ts'
import { parseRecord } from '../../../../../blocks/storage/src/state/records/parse-record.ts'
import { inPartsOnceTooLarge } from '../../../../../blocks/storage/src/state/store-calls/part-format.ts'
import { storeInParts } from '../../../../../blocks/storage/src/state/store-calls/record-parts.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { catchWarnings, openTable, spiedStore } from '../support.ts'

const MIB = 1024 * 1024

it('a record that is longer than the longest string is parsed as JSON.parse would', async () => {
  const syntax = fc.string({ unit: fc.constantFrom('"', '\\', ',', '[', ']', '{', '}', 'ü') })
  const lists = fc.array(fc.oneof(syntax, fc.dictionary(syntax, syntax), fc.jsonValue({ maxDepth: 3 })))
  await fc.assert(
    fc.property(lists, async (events) => {
      for (const content of [events, { id: 'a-1', events }, { id: 'a-1', events, claimMs: 5 }]) {
        const json = JSON.stringify(content)
        expect(JSON.stringify(await parseRecord(Buffer.from(json), 1))).toBe(json)
      }
    }),
  )
})

it('a large box opens in slices only if its key, its context and each piece are right', async () => {
  const [key, content] = [randomBytes(32), randomBytes(200_000)]
  const seal = () => sealBox(key, content, 'ca 0')
  expect((await openInSlices(key, seal(), 'ca 0'))?.equals(content)).toBe(true)
  expect(await openInSlices(key, seal(), 'ca 1')).toBeNull()
  for (const other of [randomBytes(32), key.subarray(1)]) expect(await openInSlices(other, seal(), 'ca 0')).toBeNull()
  for (const offset of [0, 12, 70_000, 200_011, 200_027]) {
    const box = seal()
    box[offset]! ^= 1
    expect(await openInSlices(key, box, 'ca 0')).toBeNull()
  }
})

it('a state file opens with a snapshot of several pieces of base64', async () => {
  const directory = tempDir()
  const table = await openTable({ directory })
  await table.set('large', 'x'.repeat(2 * MIB))
  await table.close()
  expect((await openTable({ directory })).state()['large']).toHaveLength(2 * MIB)
})

it('a line of a state file is damaged if it has text that a decoder of base64 would skip', async () => {
  const directory = tempDir()
  const path = `${directory}/tokens.state`
  await (await openTable({ directory })).close()
  writeFileSync(path, readFileSync(path, 'latin1').replace(/\n$/, '=!\n'))
  await expect(openTable({ directory })).rejects.toThrowCode('STATE_FILE_DAMAGED')
})

it('a snapshot takes items that are JSON already, at any place', async () => {
  const key = randomBytes(32)
  const items = [Buffer.from('1,2'), 'three', Buffer.from('4'), Buffer.from('5')]
  const box = await joinBox('', await sealList(key, ['<', items, '>'], ''))
  expect(String(openBox(key, box, ''))).toBe('<[1,2,"three",4,5]>')
  expect(items.map(String)).toEqual(['1,2', 'three', '4', '5'])
})

it.each([1, 2, 8])(
  'a snapshot that ends near the end of its piece %i opens, and takes further records',
  async (pieces) => {
    const directory = tempDir()
    for (let offset = -3; offset <= 3; offset += 1) {
      const value = 'x'.repeat(pieces * 72 * 1024 - '[["a",""]]'.length + offset)
      const table = await openTable({ directory })
      await table.rewrite(() => [
        ['a', value],
        ['b', null],
      ])
      await table.set('b')
      await table.close()
      // `close` writes one record only if the file has the size that the block expects.
      expect(readFileSync(`${directory}/tokens.state`, 'latin1').split('\n')).toHaveLength(3)
      const again = await openTable({ directory })
      expect(again.state()).toEqual({ a: value, b: '' })
      await again.close()
    }
  },
)

it('a record above 128 MiB goes to a store in parts', async () => {
  const append = vi.fn(async (_stored: { readonly record: Uint8Array }) => false)
  const store = storeInParts(
    { append, read: async () => [], trim: async () => undefined },
    Error,
    inPartsOnceTooLarge('ca'),
  )
  await store.append({ index: 0, record: new Uint8Array(128 * MIB + 1) })
  expect(append.mock.lastCall?.[0].record.length).toBeLessThan(400_000)
})

it('a block warns once of a snapshot above 128 MiB', async () => {
  const warnings = catchWarnings()
  const block = await openBlock('ca', { store: spiedStore().store }, IdentityError, async (opened) => opened)
  warnIfLarge(block, 128 * MIB)
  expect(warnings()).toHaveLength(0)
  warnIfLarge(block, 128 * MIB + 1)
  warnIfLarge(block, 256 * MIB)
  expect(warnings()).toHaveLength(1)
})
