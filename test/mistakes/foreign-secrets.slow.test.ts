import { memoryStore } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it, vi } from 'vitest'
import { openTenant } from './support/tenant.ts'

it("openSecrets warns of the other tenant's grants, and not of those of an evicted node", async () => {
  const [own, other] = await Promise.all([openTenant(), openTenant()])
  const [shared, { nodeId }] = [{ store: memoryStore(), unlockKey: generateUnlockKey() }, own.worker]
  const first = await openSecrets({ ...shared, ca: own.ca })
  await first.put('card', '4242')
  await first.grant({ taskId: 'bill', nodeId, files: { card: 'card' } })
  await first.close()
  const warnsUnder = async ({ ca }: typeof own) => {
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    await (await openSecrets({ ...shared, ca })).close()
    return JSON.stringify(warn.mock.calls).includes('knows no node')
  }
  expect([await warnsUnder(own), await warnsUnder(other)]).toEqual([false, true])
  await own.ca.evict(nodeId)
  expect(await warnsUnder(own)).toBe(false)
})
