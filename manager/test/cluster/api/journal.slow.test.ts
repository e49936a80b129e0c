import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, type JournalOptions, openJournal } from 'leastwise'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { filesBelow } from '../../../../test/support/files-below.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'leastwise-journal-'))
})
afterEach(() => {
  rmSync(directory, { recursive: true, force: true })
})

const sum = (more: Partial<JournalOptions<number, { amount: number }>> = {}) =>
  openJournal({
    directory,
    initial: 0,
    evolve: (total: number, { amount }: { amount: number }) => total + amount,
    ...more,
  })

it('a journal keeps its state when it is closed and reopened', async () => {
  const journal = await sum()
  await Promise.all([1, 2, 3].map((amount) => journal.append({ amount })))
  expect(journal.state).toBe(6)
  await journal.close()
  await using again = await sum()
  expect(again.state).toBe(6)
})

it('a journal preserves bytes, dates, big integers, maps and sets, both in events and in snapshots', async () => {
  const event = {
    bytes: new Uint8Array([0, 255]),
    at: new Date(5),
    big: 10n ** 30n,
    map: new Map([['a', new Set([1])]]),
    odd: { $plain: 'text', $bytes: 'AA' },
  }
  const open = () =>
    openJournal({ directory, initial: [] as unknown[], evolve: (last, next: unknown) => [...last.slice(-1), next] })
  const journal = await open()
  await journal.append(event)
  await journal.close()
  const again = await open()
  expect(again.state).toEqual([event])
  // Enough events for a snapshot, after which the earlier log is dropped.
  for (let round = 0; round < 3; round += 1) await Promise.all(Array.from({ length: 600 }, () => again.append(event)))
  await again.close()
  await using last = await open()
  expect(last.state).toEqual([event, event])
})

it('a locked journal opens only with the most recent unlock key', async () => {
  const [first, second] = [createUnlockKey(), createUnlockKey()]
  const journal = await sum()
  await journal.append({ amount: 5 })
  await journal.lock({ unlockKey: first })
  await journal.lock({ unlockKey: second })
  await journal.close()
  await expect(sum()).rejects.toMatchObject({ code: 'KEYS_LOCKED' })
  await expect(sum({ unlockKey: first })).rejects.toMatchObject({ code: 'KEYS_WRONG' })
  const opened = await sum({ unlockKey: second })
  expect(opened.state).toBe(5)
  await opened.unlock()
  await opened.close()
  await expect(sum({ unlockKey: second })).rejects.toMatchObject({ code: 'NOT_LOCKED' })
  await using open = await sum()
  expect(open.state).toBe(5)
})

it('a journal stores no event in clear text', async () => {
  const open = () => openJournal({ directory, initial: '', evolve: (_last, next: string) => next })
  await using journal = await open()
  await journal.append('kingfisher')
  const files = filesBelow(directory)
  expect(files.length).toBeGreaterThan(1)
  for (const { name, bytes } of files) expect(bytes.includes('kingfisher'), name).toBe(false)
})

it('openJournal rejects if the journal is already open, or if an option is unknown', async () => {
  await using _journal = await sum()
  await expect(sum()).rejects.toMatchObject({ code: 'LOG_BUSY' })
  await expect(sum({ unlockkey: 'x' } as object)).rejects.toThrow(/no option "unlockkey"/)
  await expect(sum({ unlockKey: 'x' })).rejects.toMatchObject({ code: 'UNLOCK_KEY_MALFORMED' })
})

it("a journal's state is unchanged after the journal rejects an event that is not plain data", async () => {
  const open = () => openJournal({ directory, initial: 0, evolve: (count: number, _event: unknown) => count + 1 })
  await using journal = await open()
  await expect(journal.append(() => undefined)).rejects.toThrow(TypeError)
  await expect(journal.append(new Date(Number.NaN))).rejects.toThrow(TypeError)
  await journal.append('good')
  expect(journal.state).toBe(1)
})

it('if a required option is missing, openJournal names the option in the error and creates no files', async () => {
  const place = join(directory, 'new')
  await expect(sum({ directory: undefined as never })).rejects.toThrow(/^openJournal: directory must be/)
  await expect(sum({ directory: place, evolve: undefined as never })).rejects.toThrow(/^openJournal: evolve must be/)
  await expect(sum({ directory: place, initial: undefined as never })).rejects.toThrow(/undefined cannot be kept/)
  expect(readdirSync(directory)).toEqual([])
})

it.each([
  ['its folder log', () => ['log']],
  ['the files in its folder log', () => readdirSync(join(directory, 'log')).map((name) => join('log', name))],
  ['its keys', () => ['keys']],
])('a journal cannot be opened after the loss of %s', async (_lost, paths) => {
  const journal = await sum()
  await journal.append({ amount: 5 })
  await journal.close()
  for (const path of paths()) rmSync(join(directory, path), { recursive: true })
  for (const _attempt of [1, 2]) await expect(sum()).rejects.toMatchObject({ code: 'LOG_MISSING' })
})

it('openJournal creates a new journal if an earlier openJournal call was interrupted while creating the journal', async () => {
  await (await sum()).close()
  rmSync(join(directory, 'log'), { recursive: true })
  writeFileSync(join(directory, 'creating'), '')
  await using journal = await sum()
  expect(journal.state).toBe(0)
  expect(readdirSync(directory).sort()).toEqual(['keys', 'log'])
})

it('a journal calls evolve once for each of many concurrent events, also while it writes a snapshot', async () => {
  let calls = 0
  const evolve = (list: string[], text: string): string[] => {
    calls += 1
    list.push(text)
    return list
  }
  await using journal = await openJournal({ directory, initial: [] as string[], evolve })
  const appendAndRead = async (): Promise<void> => {
    for (let count = 0; count < 12; count += 1) {
      await journal.append('x'.repeat(100))
      expect(journal.state).not.toHaveLength(0)
    }
  }
  await Promise.all(Array.from({ length: 100 }, appendAndRead))
  expect([calls, journal.state.length]).toEqual([1200, 1200])
})

it('a listener that evolve calls can read the journal and append to it', async () => {
  let onOrder = (): void => undefined
  const evolve = (list: readonly string[], event: string): readonly string[] => {
    if (event === 'order') onOrder()
    return [...list, event]
  }
  const journal = await openJournal({ directory, initial: [] as readonly string[], evolve })
  const appended: Promise<void>[] = []
  onOrder = () => void appended.push(journal.append(`receipt after ${journal.state.length} events`))
  await journal.append('order')
  await Promise.all(appended)
  await journal.close()
  onOrder = () => undefined
  await using again = await openJournal({ directory, initial: [] as readonly string[], evolve })
  expect(again.state).toEqual(['order', 'receipt after 0 events'])
})

it('a journal shows its state to no logger', async () => {
  await using journal = await sum({ directory: join(directory, 'logged') })
  expect(JSON.stringify(journal)).toBe('{}')
  expect(journal.state).toBe(0)
})
