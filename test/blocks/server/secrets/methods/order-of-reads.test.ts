import { expect, it } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

it('a node that is evicted during its poll gets no value that was put after the eviction', async () => {
  const { ca, evict, open, grant, poll } = await openBesideMockCa({ isEvicted: () => false })
  const other = await open()
  await grant('job', 'stolen')
  // The CA has read the node, and its answer is late. The grants of the node are not released yet.
  ca.node.mockImplementationOnce(async () => {
    evict('stolen')
    await other.put('db', 'after the eviction')
    return {}
  })
  expect((await poll('stolen')).tasks).toEqual({ job: { key: 'one' } })
  expect((await poll('stolen')).values).toBe(0)
})
