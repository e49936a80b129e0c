import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { collectWarnings } from '../../support/warnings.ts'
import { closedAtEnd, memoryCa, newGrant } from './support.ts'

it('a server warns once of its own demotion, and of its eviction by another process', async () => {
  const store = memoryStore()
  const ca = await memoryCa({ store })
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca, onRenewalFailed: () => undefined }))
  const warnings = collectWarnings('')
  await ca.evict(newGrant().nodeId)
  expect(warnings()).toEqual([])

  await ca.setRole(me.nodeId, 'worker')
  expect(warnings()).toEqual([expect.stringContaining(`demoted this server's own node ${me.nodeId}`)])

  await (await memoryCa({ store })).evict(me.nodeId)
  await ca.evict(newGrant().nodeId)
  expect(warnings().slice(1)).toEqual([expect.stringContaining(`evicted this server's own node ${me.nodeId}`)])
})
