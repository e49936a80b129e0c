import { generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'

it('a rotation to the current root changes nothing, so a program may ask for it at each start', async () => {
  const onEvent = vi.fn()
  await using ca = await openCa({ store: memoryStore(), unlockKey: generateUnlockKey(), onEvent })
  const root = ca.trustBundle
  await ca.rotateRoot({ root })
  expect(ca.trustBundle).toBe(root)
  expect(onEvent).not.toHaveBeenCalled()
})

it('an exposed rotation to the current root warns that the root stays', async () => {
  const warnings = collectWarnings('LEASTWISE_ROOT_UNCHANGED')
  await using ca = await openCa({ store: memoryStore(), unlockKey: generateUnlockKey() })
  await ca.rotateRoot({ exposed: true })
  const root = ca.trustBundle
  await ca.rotateRoot({ root })
  expect(warnings()).toEqual([])
  await ca.rotateRoot({ root, exposed: true })
  expect(warnings()).toEqual([expect.stringContaining('nothing was replaced')])
  expect(ca.trustBundle).toBe(root)
})
