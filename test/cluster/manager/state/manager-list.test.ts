import { describe, expect, it } from 'vitest'
import { MAX_MANAGERS, managersPart } from '../../../../packages/cluster/src/manager/state/parts/manager-list.ts'

describe('the list of managers', () => {
  it('accepts at most 64 managers, and accepts another one after a manager has left', () => {
    const announce = (number: number) =>
      ({ type: 'announce', nodeId: `m${number}`, address: `10.0.0.${number}:4242` }) as const
    let managers = managersPart.initial
    for (let number = 1; number <= MAX_MANAGERS; number += 1)
      managers = managersPart.decide(managers, announce(number)).reduce(managersPart.evolve, managers)
    expect(managers.size).toBe(64)
    expect(() => managersPart.decide(managers, announce(65))).toThrowCode('TOO_MANY_MANAGERS')
    const fewer = managersPart
      .decide(managers, { type: 'withdraw', nodeId: 'm1' })
      .reduce(managersPart.evolve, managers)
    expect(managersPart.decide(fewer, announce(65))).toHaveLength(1)
  })

  it("refuses a URL as a manager's address while another manager runs an older release", () => {
    const older = { type: 'manager-announced', nodeId: 'm1', address: 'a:1', reads: 2 } as const
    const managers = managersPart.evolve(managersPart.initial, older)
    const announce = { type: 'announce', address: 'https://app.example/leastwise' } as const
    expect(() => managersPart.decide(managers, { ...announce, nodeId: 'm2' })).toThrowCode('MANAGER_TOO_OLD')
    expect(managersPart.decide(managers, { ...announce, nodeId: 'm1' })).toHaveLength(1)
  })

  it('records which event format each manager can read, even if a snapshot from release 0.1 omitted that information', () => {
    const told = { type: 'announce', nodeId: 'm1', address: 'a:1' } as const
    const first = managersPart.decide(managersPart.initial, told).reduce(managersPart.evolve, managersPart.initial)
    expect([...managersPart.history(first)]).toEqual(managersPart.decide(managersPart.initial, told))
    expect(managersPart.decide(first, told)).toEqual([])
    expect(managersPart.decide(first, { ...told, again: true })).toHaveLength(1)
    const kept = { type: 'manager-announced', nodeId: 'm1', address: 'a:1' } as const
    const older = managersPart.evolve(managersPart.initial, kept)
    expect([...managersPart.history(older)]).toEqual([kept])
    expect(managersPart.decide(older, told)).toHaveLength(1)
  })
})
