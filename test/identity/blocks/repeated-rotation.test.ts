import { generateUnlockKey, memoryStore, openCa } from '@leastwise/identity/node'
import { expect, it, vi } from 'vitest'

it('a rotation to the current root changes nothing, so a program may ask for it at each start', async () => {
  const onEvent = vi.fn()
  await using ca = await openCa({ store: memoryStore(), unlockKey: generateUnlockKey(), onEvent })
  const root = ca.trustBundle
  await ca.rotateRoot({ root })
  expect(ca.trustBundle).toBe(root)
  expect(onEvent).not.toHaveBeenCalled()
})
