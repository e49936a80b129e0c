import { describe, expect, it, vi } from 'vitest'
import {
  createFleetReports,
  readFleetReport,
  type WaitingRequest,
} from '../../../../packages/manager/src/state/restores/fleet-reports.ts'

const requestOf = (nodeId: string, csr = 'key'): WaitingRequest => ({
  nodeId,
  zone: '',
  csr,
  recorded: '',
  serials: '01',
  issuedBy: '',
  root: '02',
  notAfter: 9,
  askedAt: 0,
})
const always = (): boolean => true

describe('the requests of nodes that wait after a restore', () => {
  it('have at most 1,000 ids with two keys each, and an outdated request makes room', () => {
    const fleet = createFleetReports(Number, () => undefined)
    for (let id = 0; id < 1100; id += 1) for (const key of 'abc') fleet.addWaiting(requestOf(String(id), key), always)
    expect(fleet.waiting()).toHaveLength(2000)
    fleet.addWaiting(requestOf('late'), ({ nodeId }) => nodeId !== '7')
    expect(fleet.waiting().flatMap(({ nodeId }) => (['7', 'late'].includes(nodeId) ? nodeId : []))).toEqual(['late'])
  })

  it('are published once, however often a node asks, and end after a day', () => {
    let now = 0
    const onChange = vi.fn()
    const fleet = createFleetReports(() => now, onChange)
    for (let count = 0; count < 3; count += 1) fleet.addWaiting(requestOf('a'), always)
    expect([onChange.mock.calls.length, fleet.waiting().length]).toEqual([1, 1])
    now = 86_400_000
    expect([fleet.waiting(), fleet.shared()]).toEqual([[], {}])
  })

  it('reach another manager while the first one reports, without malformed entries', () => {
    const [first, second] = [createFleetReports(Number, vi.fn()), createFleetReports(Number, vi.fn())]
    first.addWaiting(requestOf('a'), always)
    first.addRemoved(['b'])
    const { waiting, removed } = first.shared().fleet!
    second.elsewhere(
      'first',
      readFleetReport({ fleet: { waiting: [...waiting, { nodeId: 1 }], removed: [...removed, 2] } }).fleet,
    )
    expect([second.waiting(), [...second.removed()], second.shared()]).toEqual([[requestOf('a')], ['b'], {}])
    second.elsewhere('first', readFleetReport(null).fleet)
    expect(second.waiting()).toEqual([])
  })
})
