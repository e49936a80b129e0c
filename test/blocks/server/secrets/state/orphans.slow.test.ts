import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { describe, expect, it, vi } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

/** Opens secrets with the task `job` on the expired node `dead`. The test runs their periodic check itself. */
async function setUp() {
  const state = { expired: new Set(['dead']), failures: 0 }
  const setTimer = vi.spyOn(timers, 'setTimeout')
  syncBuiltinESMExports()
  const bed = await openBesideMockCa({ isExpired: (id) => state.expired.has(id), failures: () => state.failures })
  const at = setTimer.mock.calls.findIndex(([, ms]) => ms === 5000)
  const [[check], timer] = [setTimer.mock.calls[at]!, setTimer.mock.results[at]!.value as NodeJS.Timeout]
  setTimer.mockRestore()
  syncBuiltinESMExports()
  clearTimeout(timer)
  const checkAfter = async (...steps: readonly number[]): Promise<void> => {
    for (const ms of steps) {
      await bed.clock.advance(ms)
      await new Promise<void>((resolve) => {
        timer.refresh = () => (resolve(), timer)
        check()
      })
    }
  }
  await bed.grant('job', 'dead')
  return { ...bed, state, checkAfter }
}
type Bed = Awaited<ReturnType<typeof setUp>>

describe('an expired temporary node', () => {
  it('loses its grants five minutes after it was first seen as expired', async () => {
    const { grant, granted, checkAfter, all } = await setUp()
    await grant('service', 'alive')
    await checkAfter(3_600_000, 299_999)
    expect(await granted()).toEqual(['job', 'service'])
    await checkAfter(1)
    expect(await granted()).toEqual(['service'])
    expect(all('task-ended')).toEqual([{ taskId: 'job', nodeId: 'dead', state: 'orphaned', exitCode: null }])
  })

  it.each<[string, (bed: Bed) => unknown]>([
    ['a failed read of the CA', ({ ca }) => ca.node.mockRejectedValueOnce(new Error('down'))],
    ['a failed write of the CA', ({ state }) => (state.failures += 1)],
    ['a failed read of the secrets', ({ read }) => read.mockRejectedValueOnce(new Error('down'))],
    ['a failed release', ({ append }) => append.mockRejectedValueOnce(new Error('full'))],
    [
      'a renewal at another server',
      ({ ca, state }) => ca.node.mockImplementationOnce(async () => (state.expired.clear(), {})),
    ],
  ])('gets five more minutes after %s', async (_cause, cause) => {
    const bed = await setUp()
    await bed.checkAfter(0)
    cause(bed)
    await bed.checkAfter(300_000)
    bed.state.expired.add('dead')
    await bed.checkAfter(0, 299_999)
    expect(await bed.granted()).toEqual(['job'])
    await bed.checkAfter(1)
    expect(await bed.granted()).toEqual([])
  })

  it('loses its grants although the CA forgets it meanwhile, unlike a node that a restored CA lacks', async () => {
    const { grant, granted, checkAfter, state, missing } = await setUp()
    await grant('service', 'lost')
    await checkAfter(0)
    state.expired.clear()
    missing.add('dead').add('lost')
    await checkAfter(300_000, 300_000)
    expect(await granted()).toEqual(['service'])
  })

  it('loses 600 grants in one check, and each only once if a listener grants it again', async () => {
    const { grant, checkAfter, all, onEvent, granted } = await setUp()
    await Promise.all(Array.from({ length: 599 }, async (_, at) => await grant(`t${at}`, 'dead')))
    onEvent.mockImplementation(async (event) => event.event === 'task-ended' && (await grant(event.taskId, 'dead')))
    await checkAfter(0, 300_000, 5000)
    expect([(await granted()).length, all('task-ended').length]).toEqual([600, 600])
  })
})

it("secrets.grants lacks an evicted node's task while its release fails, and the next check repeats that release", async () => {
  const { secrets, evict, append, all, checkAfter, grant } = await setUp()
  await grant('service', 'alive')
  append.mockRejectedValue(new Error('full'))
  evict('dead')
  expect(await secrets.grants()).toEqual([{ taskId: 'service', nodeId: 'alive', files: { key: 'db' } }])
  await secrets.list()
  expect(all('task-ended')).toEqual([])
  append.mockReset()
  await checkAfter(5000)
  await secrets.list()
  expect(all('task-ended')).toMatchObject([{ taskId: 'job', state: 'orphaned' }])
})

it('secrets.grants reads the evictions of other processes, and also answers while the CA is down', async () => {
  const { ca, evict, grant, granted } = await openBesideMockCa()
  await grant('job', 'stolen')
  ca.node.mockRejectedValueOnce(new Error('down'))
  expect(await granted()).toEqual(['job'])
  ca.node.mockImplementationOnce(async () => {
    evict('stolen')
    return null
  })
  expect(await granted()).toEqual([])
})
