// A new CA does not store its root's key unencrypted in a ready-made database store.
import { createNodeKey, openCa, type SqliteHandle, sqliteStore } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'

/** This ready-made store needs no driver, because it keeps the records of such a Sequelize in memory. */
const newStore = () =>
  sqliteStore({ query: () => [], authenticate: () => undefined, options: { dialect: 'sqlite' } } as SqliteHandle)

describe('a CA in a database', () => {
  it('is not created without an unlock key, also through a copy of the store', async () => {
    const store = newStore()
    await expect(openCa({ store })).rejects.toThrow('a new CA in a database needs unlockKey')
    await expect(openCa({ store: { ...store, pollMs: 1000 } })).rejects.toThrow(TypeError)
    expect(await store.read('ca', 0)).toEqual([])
    await (await openCa({ store, unlockKey: generateUnlockKey() })).close()
  })

  it("needs no unlock key if the root's key stays with the application", async () => {
    await using ca = await openCa({ store: newStore(), key: createNodeKey() })
    expect(await ca.nodes()).toEqual([])
  })

  it('opens if it was stored without an unlock key', async () => {
    const store = newStore()
    await using first = await openCa({ store: { read: store.read, append: store.append } })
    await using second = await openCa({ store })
    expect(second.clusterId).toBe(first.clusterId)
  })
})
