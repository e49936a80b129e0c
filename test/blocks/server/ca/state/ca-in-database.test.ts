// A CA does not begin to store its root's key unencrypted in a ready-made database store.
import { createNodeKey, exportPrivateKey, openCa, type SqliteHandle, sqliteStore } from 'leastwise/identity/node'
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
    await expect(openCa({ store: Object.create(store) as typeof store })).rejects.toThrow('needs unlockKey')
    expect(await store.read('ca', 0)).toEqual([])
    await (await openCa({ store, unlockKey: generateUnlockKey() })).close()
  })

  it("needs no unlock key if the root's key stays with the application", async () => {
    await using ca = await openCa({ store: newStore(), key: createNodeKey() })
    expect(await ca.nodes()).toEqual([])
  })

  it('stores its first key in a rotation only after it is locked', async () => {
    await using ca = await openCa({ store: newStore(), key: createNodeKey() })
    const key = exportPrivateKey(createNodeKey())
    await expect(ca.rotateRoot({ key })).rejects.toThrow('call ca.lock with an unlockKey first')
    expect(ca.nextRoot).toBeNull()
    const formerRoot = ca.trustBundle
    await ca.lock({ unlockKey: generateUnlockKey() })
    await ca.rotateRoot({ key })
    expect(ca.nextRoot ?? ca.trustBundle).not.toBe(formerRoot)
  })

  it('opens, and rotates its root, if it was stored without an unlock key', async () => {
    const store = newStore()
    await using first = await openCa({ store: { read: store.read, append: store.append } })
    await using second = await openCa({ store })
    expect(second.clusterId).toBe(first.clusterId)
    const formerRoot = second.trustBundle
    await second.rotateRoot()
    expect(second.nextRoot ?? second.trustBundle).not.toBe(formerRoot)
  })
})
