import { copyFileSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { describe, expect, it, vi } from 'vitest'
import * as replacing from '../../../../../packages/base/src/node/replace-atomically.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { openTable } from '../support.ts'

it('a state file is decoded line by line, because it may be longer than the longest string', async () => {
  const directory = tempDir()
  const table = await openTable({ directory })
  for (const key of ['a', 'b', 'c']) await table.set(key, 'x'.repeat(9000))
  const crashed = tempDir()
  copyFileSync(`${directory}/tokens.state`, `${crashed}/tokens.state`)
  using decode = vi.spyOn(Buffer.prototype as Buffer, 'toString')
  expect((await openTable({ directory: crashed })).keys()).toEqual(['a', 'b', 'c'])
  const longest = Math.max(...decode.mock.results.map(({ value }) => String(value).length))
  expect(Math.round(longest / 1000)).toBe(12)
})

describe('the file of a closed block', () => {
  async function openWithChanges() {
    const directory = tempDir()
    const table = await openTable({ directory })
    for (const key of ['a', 'b']) await table.set(key)
    return { directory, table, path: `${directory}/tokens.state` }
  }

  it.each(['its writer', 'the start after a crash'])(
    'opens whole or not at all, if %s has closed it',
    async (closer) => {
      const { directory, table, path } = await openWithChanges()
      const atCrash = readFileSync(path)
      await table.close()
      if (closer !== 'its writer') {
        writeFileSync(path, atCrash)
        await (await openTable({ directory })).close()
      }
      const whole = readFileSync(path)
      for (let length = 0; length < whole.length - 1; length += 7) {
        writeFileSync(path, whole.subarray(0, length))
        await expect(openTable({ directory })).rejects.toThrowCode('STATE_FILE_DAMAGED')
      }
      writeFileSync(path, whole.subarray(0, -1))
      expect((await openTable({ directory })).keys()).toEqual(['a', 'b'])
    },
  )

  it('stays as it is if the next block only reads', async () => {
    const { directory, table, path } = await openWithChanges()
    await table.close()
    const { ino } = statSync(path)
    await (await openTable({ directory })).close()
    expect(statSync(path).ino).toBe(ino)
  })

  it('keeps each change if the disk has no room for the snapshot', async () => {
    const { directory, table } = await openWithChanges()
    using replace = vi.spyOn(replacing, 'replaceAtomically')
    replace.mockRejectedValueOnce(Object.assign(new Error('no space'), { code: 'ENOSPC' }))
    await table.close()
    expect(replace).toHaveBeenCalledOnce()
    expect((await openTable({ directory })).keys()).toEqual(['a', 'b'])
  })
})
