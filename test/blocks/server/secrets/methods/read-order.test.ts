import { expect, it } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'
import { readAnswer } from '../../../worker/support.ts'

it.each(['assignments', 'read'] as const)(
  'secrets.%s gives an evicted node no later value, although the read of the secrets is slow',
  async (call) => {
    const { secrets, open, read, missing } = await openBesideMockCa()
    const [other, peer, readNow] = [await open(), { nodeId: 'pay-1', clusterId: 'c' }, read.getMockImplementation()!]
    await secrets.put('card', 'before', { zones: ['pay'] })
    await secrets.grant({ taskId: 'job', nodeId: peer.nodeId, files: { key: 'card' } })
    read.mockImplementationOnce(async (...given) => {
      await other.list()
      missing.add(peer.nodeId)
      await other.put('card', 'after', { zones: ['pay'] })
      return await readNow(...given)
    })
    if (call === 'read') await expect(secrets.read(peer, 'card')).rejects.toThrowCode('NODE_UNKNOWN')
    else expect(readAnswer(await secrets.assignments(peer), peer).values).toBe(0)
  },
)
