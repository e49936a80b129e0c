import { readFileSync } from 'node:fs'
import { expect, it, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { openTable } from './support.ts'

it('a state file is replaced once for events that need version 2, also if its snapshot has none of them', async () => {
  const directory = tempDir()
  const table = await openTable({ directory }, { needsVersion2: ([, value]) => value === null })
  const header = (): string => readFileSync(`${directory}/tokens.state`, 'latin1').split('\n', 1)[0]!
  await table.commit(() => [['a', null]])
  const forced = header()
  await table.commit(() => [['b', null]])
  expect([header(), forced.split(' ')[1]]).toEqual([forced, '2'])
  await table.set('large', 'x'.repeat(70_000))
  expect(header().split(' ')[1]).toBe('1')
})

it('a state file is decoded line by line, because it may be longer than the longest string', async () => {
  const directory = tempDir()
  const table = await openTable({ directory })
  for (const key of ['a', 'b', 'c']) await table.set(key, 'x'.repeat(9000))
  await table.close()
  using decode = vi.spyOn(Buffer.prototype as Buffer, 'toString')
  expect((await openTable({ directory })).keys()).toEqual(['a', 'b', 'c'])
  const longest = Math.max(...decode.mock.results.map(({ value }) => String(value).length))
  expect(Math.round(longest / 1000)).toBe(12)
})
