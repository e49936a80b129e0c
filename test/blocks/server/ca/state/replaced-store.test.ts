import { generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { expect, it } from 'vitest'

it('a running CA refuses the newer records of another CA with the same unlock key', async () => {
  const [unlockKey, foreign] = [generateUnlockKey(), memoryStore()]
  await using other = await openCa({ store: foreign, unlockKey: generateUnlockKey() })
  await other.lock({ unlockKey })

  const own = memoryStore()
  let current = own
  await using ca = await openCa({ store: { ...own, read: (name, from) => current.read(name, from) }, unlockKey })
  current = foreign
  await expect(ca.nodes()).rejects.toMatchObject({ code: 'STORE_ROLLED_BACK' })
  expect(ca.trustBundle).not.toBe(other.trustBundle)
})
