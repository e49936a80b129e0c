import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openCa } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { memoryCa, wrong } from '../../support.ts'

const clusterId = 'k3v9q0m2x7c5b1n8z4w6r0t2y'

describe('openCa with clusterId', () => {
  it('refuses an empty store, and stores nothing', async () => {
    const store = memoryStore()
    const opening = openCa({ store, clusterId })
    await expect(opening).rejects.toThrowCode('CLUSTER_MISSING')
    await expect(opening).rejects.toThrow(new RegExp(`^the store is empty .* ${clusterId};`))
    expect(await store.read('ca', 0)).toEqual([])
  })

  it('refuses a missing directory by its name, and does not create it', async () => {
    const directory = join(tempDir(), 'ca')
    await expect(openCa({ directory, clusterId })).rejects.toThrow(`${directory} is empty`)
    expect(existsSync(directory)).toBe(false)
  })

  it('refuses the CA of another cluster, and then opens the expected one, also by an id with a line break', async () => {
    const directory = tempDir()
    const first = await openCa({ directory, clusterId: undefined })
    await first.close()
    await expect(openCa({ directory, clusterId })).rejects.toThrowCode('CLUSTER_EXISTS')
    await using again = await openCa({ directory, clusterId: `${first.clusterId}\r\n` })
    expect(again.trustBundle).toBe(first.trustBundle)
  })

  it.each(['', 'shop', 7])('refuses %j, which is no id', async (given) => {
    await expect(memoryCa({ clusterId: wrong(given) })).rejects.toThrow(/^openCa: clusterId/)
  })
})
