import { memoryStore, openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'
import { readAnswer } from '../../../worker/support.ts'

const PEER = { nodeId: 'pay-1', clusterId: 'c' }
type Scene = Awaited<ReturnType<typeof openBesideMockCa>>
type Change = (scene: Scene) => unknown

/** Runs a change after the CA has read its answer, and before it returns that answer. */
function changeDuring(scene: Scene, wait: 'evictions' | 'node', change: Change): void {
  const answerLate = async <Answer>(answer: Answer): Promise<Answer> => {
    await change(scene)
    return answer
  }
  if (wait === 'node') scene.ca.node.mockImplementationOnce(async () => await answerLate({ zone: 'pay' }))
  else vi.spyOn(scene.ca, 'evictions').mockImplementationOnce(async () => await answerLate(''))
}

describe.each(['node', 'evictions'] as const)('a poll that waits for ca.%s', (wait) => {
  it.each<[string, Change]>([
    ['a release', async ({ secrets }) => await secrets.release('job')],
    ['an eviction', ({ evict }) => evict(PEER.nodeId)],
    [
      'a move of its task',
      async ({ secrets, grant }) => {
        await secrets.release('job')
        await grant('job', 'pay-2')
      },
    ],
    [
      'new zones',
      async ({ secrets, missing }) => {
        // `setZones` passes only the tasks of a node that the CA lacks.
        missing.add(PEER.nodeId)
        await secrets.setZones('db', ['web'])
      },
    ],
  ])('gets no value after %s', async (_name, change) => {
    const scene = await openBesideMockCa()
    await scene.grant('job', PEER.nodeId)
    changeDuring(scene, wait, change)
    expect((await scene.poll(PEER.nodeId)).values).toBe(0)
    expect(scene.all('secrets-sent')).toEqual([])
  })

  it('keeps its other tasks, and leaves later values and grants to the next poll', async () => {
    const scene = await openBesideMockCa()
    for (const taskId of ['job', 'service']) await scene.grant(taskId, PEER.nodeId)
    changeDuring(scene, wait, async ({ secrets, grant }) => {
      await secrets.release('job')
      await secrets.put('db', 'two')
      await grant('job', PEER.nodeId)
    })
    const { tag, tasks } = await scene.poll(PEER.nodeId)
    expect(tasks).toEqual({ service: { key: 'one' } })
    expect((await scene.poll(PEER.nodeId, { after: tag })).tasks).toEqual({
      service: { key: 'two' },
      job: { key: 'two' },
    })
  })
})

it("an eviction during the signature counts also with a host's own object in place of the CA", async () => {
  let isEvicted = false
  const evictions = async (): Promise<string> => {
    isEvicted = true
    return ''
  }
  const ca = { clusterId: 'c', node: async () => (isEvicted ? null : {}), evictions }
  await using secrets = await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca })
  await secrets.put('db', 'one')
  await secrets.grant({ taskId: 'job', nodeId: PEER.nodeId, files: { key: 'db' } })
  expect(readAnswer(await secrets.assignments(PEER), PEER).values).toBe(0)
})

describe('a read that waits for the CA', () => {
  async function readDuring(change: Change): Promise<string> {
    const scene = await openBesideMockCa()
    await scene.secrets.setZones('db', ['pay'])
    changeDuring(scene, 'node', change)
    return String(await scene.secrets.read(PEER, 'db'))
  }

  it.each<[string, Change]>([
    ['NODE_UNKNOWN', ({ evict }) => evict(PEER.nodeId)],
    ['SECRET_WRONG_ZONE', async ({ secrets }) => await secrets.setZones('db', ['web'])],
    ['SECRET_UNKNOWN', async ({ secrets }) => await secrets.remove('db')],
  ])('fails with %s after a revocation', async (code, change) => {
    await expect(readDuring(change)).rejects.toMatchObject({ code })
  })

  it('gets no later value, which may have been put after an unseen eviction', async () => {
    expect(await readDuring(async ({ secrets }) => await secrets.put('db', 'two'))).toBe('one')
  })
})
