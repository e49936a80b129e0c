import { systemClock } from '@leastwise/base/node/clock.ts'
import { memoryLog } from 'leastwise/raftlog'
import { expect, it, vi } from 'vitest'
import { EVENT_GENERATION } from '../../../packages/manager/src/state/events/event-generation.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { raiseGenerationAfterUpgrade } from '../../../packages/manager/src/stores/replicas/replica-generation.ts'
import { readOtherReplicas } from '../../../packages/manager/src/stores/replicas/replica-presence.ts'

vi.mock('../../../packages/manager/src/stores/replicas/replica-presence.ts', () => ({ readOtherReplicas: vi.fn() }))

it('replicas raise their generation when two checks in a row find no older replica', async () => {
  const store = await openStore(memoryLog())
  const [older, newer] = [{ reads: EVENT_GENERATION - 1 }, { reads: EVENT_GENERATION }]
  const state = () => ({ ...store.state(), managers: new Map([['m1', { address: 'a:1', ...older }]]) })
  const checks = [[older], [], [older, newer], [newer], [newer]]
  vi.mocked(readOtherReplicas).mockImplementation(async () => await Promise.resolve(checks.shift() as never))
  const announced: (number | undefined)[] = []
  using _sleep = vi.spyOn(systemClock, 'sleep').mockImplementation(async () => {
    announced.push(store.state().managers.get('m1')?.reads)
    await (checks.length > 0 ? Promise.resolve() : Promise.reject(new Error('stopped')))
  })
  const { signal } = new AbortController()
  const raising = raiseGenerationAfterUpgrade({} as never, { store: { ...store, state }, nodeId: 'm1' }, signal)
  await expect(raising).rejects.toThrow('stopped')
  expect(announced).toEqual([undefined, undefined, undefined, undefined, undefined, EVENT_GENERATION])
})
