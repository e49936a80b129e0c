import { createCsr } from 'leastwise/identity'
import { createNodeKey, generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../../support/until.ts'

async function setUp() {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = await openCa(shared)
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(async () => {
    spy.mockRestore()
    await ca.close()
  })
  return { shared, ca, warnings: () => spy.mock.calls.map(([warning]) => String(warning)) }
}

it('a copy of the CA is refused with the loss and the remedy', async () => {
  const { shared, ca } = await setUp()
  const opening = openSecrets({ ...shared, ca: { ...ca, evictions: async () => await ca.evictions() } })
  await expect(opening).rejects.toThrow(TypeError)
  await expect(opening).rejects.toThrow(/evicted node would never be released;.*Object\.create\(ca\)/)
  expect(await shared.store.read('secrets', 0)).toEqual([])
})

it('the wrapper that the error advises causes no warning, and releases the tasks of an evicted node', async () => {
  const { shared, ca, warnings } = await setUp()
  const wrapper = Object.assign(Object.create(ca) as typeof ca, { evictions: async () => await ca.evictions() })
  await using secrets = await openSecrets({ ...shared, ca: wrapper })
  const nodeId = 'w'.repeat(25)
  await ca.sign(await createCsr(createNodeKey()), { nodeId, role: 'worker' })
  await secrets.put('db', 'one')
  await secrets.grant({ taskId: 'report', nodeId, files: { password: 'db' } })
  await ca.evict(nodeId)
  await until('the release', async () => (await secrets.grants()).length === 0)
  expect(warnings()).toEqual([])
})
