import { readdirSync } from 'node:fs'
import { createManualClock, memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { tempDir } from '../../../support/temp-dir.ts'

/** `evolve` works in place, so an event that has failed would stay in the state. */
const LIST = {
  initial: [] as string[],
  evolve: (list: string[], { name }: { name: string }) => (list.push(name), list),
}
const large = { name: 'large', text: 'x'.repeat(400_000) }

describe('a journal on a full disk', () => {
  it('takes the first event after the disk has room, also after a change of its key', requires('mount'), async () => {
    const disk = mountSmallDisk()
    const [first, second] = [generateUnlockKey(), generateUnlockKey()]
    const options = { ...LIST, directory: disk.directory }
    const journal = await openJournal({ ...options, unlockKey: first })
    for (const name of ['a', 'b']) {
      disk.fill()
      await expect(journal.append(large)).rejects.toThrowCode('DISK_FULL')
      await expect(journal.append({ name })).rejects.toThrowCode('DISK_FULL')
      await journal.sync()
      expect(journal.state).not.toContain('large')
      disk.free()
      const event = { name }
      const stored = [journal.append(event), journal.append({ name: `${name}2` })]
      event.name = 'changed after the call'
      await Promise.all(stored)
      await journal.lock({ unlockKey: second })
    }
    disk.fill()
    await journal.close()
    disk.free()
    await using again = await openJournal({ ...options, unlockKey: second })
    expect([journal.state, again.state]).toEqual(Array(2).fill(['a', 'a2', 'b', 'b2']))
  })

  it.for([{}, { unlockKey: generateUnlockKey() }])(
    'opens for one caller, and shows its state: %#',
    requires('mount'),
    async (key) => {
      const disk = mountSmallDisk()
      const options = { ...LIST, ...key, directory: disk.directory }
      const first = await openJournal(options)
      await first.append({ name: 'a' })
      await first.close()
      const files = readdirSync(disk.directory)
      disk.fill()
      const journal = await openJournal(options)
      expect(journal.state).toEqual(['a'])
      await expect(journal.append({ name: 'b' })).rejects.toThrowCode('DISK_FULL')
      await expect(openJournal(options)).rejects.toThrowCode('LOG_BUSY')
      disk.free()
      await expect(openJournal(options)).rejects.toThrowCode('LOG_BUSY')
      await Promise.all([journal.append({ name: 'c' }), journal.close()])
      expect(readdirSync(disk.directory)).toEqual(files)
      await using again = await openJournal(options)
      expect(again.state).toEqual(['a', 'c'])
    },
  )

  it('is neither created nor given a new key', requires('mount'), async () => {
    const disk = mountSmallDisk()
    const [former, next] = [generateUnlockKey(), generateUnlockKey()]
    const options = { ...LIST, directory: disk.directory }
    await (await openJournal({ ...options, unlockKey: former })).close()
    disk.fill()
    await expect(openJournal({ ...LIST, directory: `${disk.directory}2` })).rejects.toThrowCode('DISK_FULL')
    await expect(openJournal({ ...options, unlockKey: [next, former] })).rejects.toThrowCode('DISK_FULL')
    disk.free()
    await (await openJournal({ ...options, unlockKey: [next, former] })).close()
    await expect(openJournal({ ...options, unlockKey: former })).rejects.toThrowCode('KEYS_WRONG')
  })
})

it('a journal takes the clock of the other blocks, and works after that clock has moved', async () => {
  const clock = createManualClock()
  for (const place of [{ store: memoryStore() }, { directory: `${tempDir()}/journal` }]) {
    await using journal = await openJournal({ ...LIST, ...place, clock, unlockKey: generateUnlockKey() })
    await clock.advance(3_600_000)
    await journal.append({ name: 'a' })
    await journal.lock({ unlockKey: generateUnlockKey() })
    expect(journal.state).toEqual(['a'])
  }
})
