import { describe, expect, it } from 'vitest'
import { emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import { decodeEvents } from '../../../packages/manager/src/state/events/event-kinds.ts'
import { MAX_MANAGERS, managersStatePart } from '../../../packages/manager/src/state/parts/manager-list.ts'

describe('the list of managers', () => {
  it('accepts at most 64 managers, and accepts another one after a manager has left', () => {
    const announce = (number: number) =>
      ({ type: 'announce', nodeId: `m${number}`, address: `10.0.0.${number}:4242` }) as const
    let managers = managersStatePart.initial
    for (let number = 1; number <= MAX_MANAGERS; number += 1)
      managers = managersStatePart.decide(managers, announce(number)).reduce(managersStatePart.evolve, managers)
    expect(managers.size).toBe(64)
    expect(() => managersStatePart.decide(managers, announce(65))).toThrowCode('TOO_MANY_MANAGERS')
    const fewer = managersStatePart
      .decide(managers, { type: 'withdraw', nodeId: 'm1' })
      .reduce(managersStatePart.evolve, managers)
    expect(managersStatePart.decide(fewer, announce(65))).toHaveLength(1)
  })

  it('records the event format that each manager can read, even if a snapshot from release 0.1 lacks that format', () => {
    const told = { type: 'announce', nodeId: 'm1', address: 'a:1' } as const
    const first = managersStatePart
      .decide(managersStatePart.initial, told)
      .reduce(managersStatePart.evolve, managersStatePart.initial)
    expect([...managersStatePart.history(first)]).toEqual(managersStatePart.decide(managersStatePart.initial, told))
    expect(managersStatePart.decide(first, told)).toEqual([])
    const stored = [{ part: 'managers', event: { type: 'manager-announced', nodeId: 'm1', address: 'a:1' } }]
    const events = decodeEvents(Buffer.from(JSON.stringify(stored)))
    const older = events.reduce(evolveCluster, emptyCluster).managers
    expect(older.get('m1')).toEqual({ address: 'a:1', reads: 1 })
    expect(managersStatePart.decide(older, told)).toHaveLength(1)
  })
})
