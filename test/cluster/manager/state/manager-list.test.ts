import { describe, expect, it } from 'vitest'
import { MAX_MANAGERS, managerList } from '../../../../packages/cluster/src/manager/state/parts/manager-list.ts'

describe('the list of managers', () => {
  it('accepts 64 managers and refuses the next, until one has left', () => {
    const announce = (number: number) =>
      ({ type: 'announce', nodeId: `m${number}`, address: `10.0.0.${number}:4242` }) as const
    let managers = managerList.initial
    for (let number = 1; number <= MAX_MANAGERS; number += 1)
      managers = managerList.decide(managers, announce(number)).reduce(managerList.evolve, managers)
    expect(managers.size).toBe(64)
    expect(() => managerList.decide(managers, announce(65))).toThrowCode('TOO_MANY_MANAGERS')
    const fewer = managerList.decide(managers, { type: 'withdraw', nodeId: 'm1' }).reduce(managerList.evolve, managers)
    expect(managerList.decide(fewer, announce(65))).toHaveLength(1)
  })

  it('refuses a URL while another manager runs a release that would pass it to every node', () => {
    const older = { type: 'manager-announced', nodeId: 'm1', address: 'a:1', reads: 2 } as const
    const managers = managerList.evolve(managerList.initial, older)
    const announce = { type: 'announce', address: 'https://app.example/leastwise' } as const
    expect(() => managerList.decide(managers, { ...announce, nodeId: 'm2' })).toThrowCode('MANAGER_TOO_OLD')
    expect(managerList.decide(managers, { ...announce, nodeId: 'm1' })).toHaveLength(1)
  })

  it("records each manager's event generation, also when a snapshot of release 0.1 omitted it", () => {
    const told = { type: 'announce', nodeId: 'm1', address: 'a:1' } as const
    const first = managerList.decide(managerList.initial, told).reduce(managerList.evolve, managerList.initial)
    expect([...managerList.history(first)]).toEqual(managerList.decide(managerList.initial, told))
    expect(managerList.decide(first, told)).toEqual([])
    expect(managerList.decide(first, { ...told, again: true })).toHaveLength(1)
    const kept = { type: 'manager-announced', nodeId: 'm1', address: 'a:1' } as const
    const older = managerList.evolve(managerList.initial, kept)
    expect([...managerList.history(older)]).toEqual([kept])
    expect(managerList.decide(older, told)).toHaveLength(1)
  })
})
