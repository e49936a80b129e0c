import * as fc from 'fast-check'
import { type ActualService, planService, type ServiceCopy, type ServiceNode } from 'leastwise'
import { describe, expect, it } from 'vitest'

const NOW = 1_000_000_000
const MONITOR_MS = 2000

const node = (id: string, more: Partial<ServiceNode> = {}): ServiceNode => ({
  id,
  state: 'ready',
  revisions: [1, 2],
  tasks: 0,
  ...more,
})

const copy = (slot: number, nodeId: string, more: Partial<ServiceCopy> = {}): ServiceCopy => ({
  ...{ slot, nodeId, revision: 1, state: 'running', startedAt: NOW - MONITOR_MS },
  ...{ endedAt: null, failedOn: [], starts: 1, ...more },
})

function plan(
  replicas: number,
  actual: Partial<ActualService>,
  revision = 1,
  more: { fallbackRevision?: number } = {},
) {
  const state = { now: NOW, update: 'none', copies: [], nodes: [node('a'), node('b')], ...actual } as const
  const result = planService({ replicas, revision, monitorMs: MONITOR_MS, ...more }, state)
  const steps = result.steps.map((step) =>
    'copy' in step ? `${step.type} ${step.copy.slot}${step.copy.nodeId}` : step.type,
  )
  return { ...result, said: steps.join(', ') }
}

describe('planService', () => {
  it('a new copy starts on the node with the fewest copies, and a tie goes to the node with the fewest tasks', () => {
    expect(plan(4, { nodes: [node('a', { tasks: 9 }), node('b'), node('c', { tasks: 1 })] }).said).toBe(
      'start 1b, start 2c, start 3a, start 4b',
    )
  })

  it("no copy starts on a node that is offline, drained, full, or unable to run the service's revision", () => {
    const nodes = [
      node('a', { state: 'away' }),
      node('b', { isDrained: true }),
      node('c', { room: 1 }),
      node('d', { revisions: [] }),
    ]
    expect(plan(3, { nodes })).toMatchObject({ said: 'start 1c', lacksNode: true })
  })

  it('a second copy waits for a node that is expected to connect soon, instead of starting on the same node as the first copy', () => {
    const nodes = [node('a', { revisions: [], isExpected: true }), node('b')]
    expect(plan(2, { nodes })).toMatchObject({ said: 'start 1b', lacksNode: false })
  })

  it('a copy restarts immediately after its first failure, and after further failures with a delay that doubles up to five minutes', () => {
    const pauses = [1, 2, 3, 4, 11, 12].map((failures) => {
      const failed = copy(1, 'a', { state: 'waiting', endedAt: NOW, failedOn: Array<string>(failures).fill('a') })
      return (plan(1, { copies: [failed] }).wakeAt ?? NOW) - NOW
    })
    expect(pauses).toEqual([0, 1000, 2000, 4000, 300_000, 300_000])
  })

  it("a copy's failure count resets after five minutes of running, and an end time in the future does not delay the copy's restart", () => {
    const failed = copy(1, 'a', { state: 'failed', startedAt: NOW - 300_000, endedAt: NOW, failedOn: ['a', 'a'] })
    expect(plan(1, { copies: [failed] }).steps).toMatchObject([{ type: 'wait', copy: { failedOn: ['a'] } }])
    expect(plan(1, { copies: [{ ...failed, state: 'waiting', endedAt: NOW + 3_600_000 }] }).said).toBe('start 1a')
  })

  it('a failed copy restarts on the same node, and moves to another node after three failures there', () => {
    const nodes = [node('a'), node('b', { tasks: 5 })]
    const after = (failedOn: string[]) =>
      plan(1, { nodes, copies: [copy(1, 'b', { state: 'waiting', failedOn })] }).said
    expect([after(['b', 'b']), after(['b', 'b', 'b'])]).toEqual(['start 1b', 'start 1a'])
  })

  it('a copy on a node that is marked as lost is replaced only if another node can run the replacement', () => {
    const copies = [copy(1, 'a')]
    expect(plan(1, { copies, nodes: [node('a', { state: 'away' }), node('b')] }).said).toBe('')
    expect(plan(1, { copies, nodes: [node('a', { state: 'away' })] })).toMatchObject({ said: '', lacksNode: false })
    expect(plan(1, { copies, nodes: [node('a', { state: 'lost' })] })).toMatchObject({ said: '', lacksNode: true })
    expect(plan(1, { copies, nodes: [node('a', { state: 'lost' }), node('b')] }).said).toBe('abandon 1a')
  })

  it('the copies on a drained node are stopped one at a time', () => {
    const nodes = [node('a', { isDrained: true }), node('b')]
    expect(plan(2, { nodes, copies: [copy(1, 'a'), copy(2, 'a')] }).said).toBe('stop 1a')
    expect(plan(2, { nodes, copies: [copy(1, 'b', { state: 'starting' }), copy(2, 'a')] }).said).toBe('')
  })

  it('a drained node keeps its copies while the node is offline, a moved copy is still monitored, or no other node has capacity', () => {
    const drained = node('a', { isDrained: true })
    const copies = [copy(1, 'a'), copy(2, 'a')]
    expect(plan(2, { copies, nodes: [{ ...drained, state: 'away' }, node('b')] }).said).toBe('')
    for (const others of [[], [node('b', { room: 0 })], [node('b', { state: 'away' })]])
      expect(plan(2, { copies, nodes: [drained, ...others] })).toMatchObject({ said: '', lacksNode: true })
    const after = (moved: Partial<ServiceCopy>) =>
      plan(2, { nodes: [drained, node('b')], copies: [copy(1, 'b', moved), copy(2, 'a')] }).said
    const failing = { state: 'waiting', endedAt: NOW, failedOn: ['b', 'b'] } as const
    expect([after({ startedAt: NOW }), after(failing), after({})]).toEqual(['', '', 'stop 2a'])
  })

  it("a new copy's monitoring period (monitorMs) runs only while the copy's node is connected", () => {
    const copies = [copy(1, 'a', { revision: 2 }), copy(2, 'b')]
    const beside = (more: Partial<ServiceNode>) =>
      plan(2, { update: 'running', copies, nodes: [node('a', more), node('b')] }, 2)
    expect(beside({ state: 'away' }).said).toBe('')
    expect(beside({ readySince: NOW - 500 })).toMatchObject({ said: '', wakeAt: NOW + MONITOR_MS - 500 })
    expect(beside({ readySince: NOW - MONITOR_MS }).said).toBe('stop 2b')
    expect(plan(1, { copies: [copy(1, 'a')], nodes: [node('a', { readySince: NOW })] }).isSettled).toBe(true)
  })

  it('if all nodes are at their task limit, an update stops an old copy only while no other copy is waiting for a node', () => {
    const actual = { update: 'running', nodes: [node('a', { room: 0 }), node('b', { room: -1 })] } as const
    expect(plan(1, { ...actual, copies: [copy(2, 'b')] }, 2).said).toBe('stop 2b')
    expect(plan(2, { ...actual, copies: [copy(1, 'a', { state: 'waiting' }), copy(2, 'b')] }, 2).said).toBe('')
  })

  it('after a service update has stopped, added copies use the old revision, and old copies still move away from a drained node', () => {
    const copies = [copy(1, 'b', { revision: 2, startedAt: NOW }), copy(2, 'a')]
    expect(plan(3, { update: 'stopped', copies }, 2).steps).toMatchObject([{ copy: { slot: 3, revision: 1 } }])
    const nodes = [node('a', { isDrained: true }), node('b')]
    expect(plan(2, { update: 'stopped', copies, nodes }, 2).said).toBe('stop 2a')
  })

  it('scaling down first removes copies that are not running, and then copies on the node with the most copies', () => {
    const copies = [copy(1, 'a', { state: 'waiting' }), copy(2, 'a'), copy(3, 'a'), copy(4, 'b')]
    expect(plan(2, { copies }).said).toBe('stop 3a, forget 1a')
  })

  it('an update stops the next old copy only if the previous new copy has run for monitorMs and a node can run the replacement', () => {
    const young = { update: 'running', copies: [copy(1, 'a', { revision: 2, startedAt: NOW }), copy(2, 'b')] } as const
    expect(plan(2, young, 2)).toMatchObject({ said: '', wakeAt: NOW + MONITOR_MS })
    const later = { ...young, now: NOW + MONITOR_MS }
    expect(plan(2, later, 2).said).toBe('stop 2b')
    expect(plan(2, { ...later, nodes: ['a', 'b'].map((id) => node(id, { room: 0 })) }, 2).said).toBe('stop 2b')
    const unable = ['a', 'b'].map((id) => node(id, { revisions: [1] }))
    expect(plan(2, { ...later, nodes: unable }, 2)).toMatchObject({ said: '', lacksNode: true })
  })

  it('a service update stops when a new copy fails, and afterwards each copy keeps its own revision when it restarts', () => {
    const copies = [copy(1, 'a', { revision: 2, state: 'failed' }), copy(2, 'b')]
    expect(plan(2, { update: 'running', copies }, 2).said).toBe('stop-update 1a')
    const waiting = copies.map((one) => ({ ...one, state: 'waiting' as const }))
    expect(plan(2, { update: 'stopped', copies: waiting }, 2).steps).toMatchObject([
      { copy: { revision: 2 } },
      { copy: { revision: 1 } },
    ])
    expect(plan(2, { update: 'stopped', copies: [copy(1, 'a', { revision: 2 }), copy(2, 'b')] }, 2).said).toBe('')
  })

  it('with a fallback, the copies of a stopped update return to it one at a time, and the update stays stopped', () => {
    const returning = (...copies: ServiceCopy[]) => plan(2, { update: 'stopped', copies }, 2, { fallbackRevision: 1 })
    const updated = copy(2, 'b', { revision: 2 })
    expect(returning(copy(1, 'a', { revision: 2, state: 'waiting' }), updated).steps).toMatchObject([
      { type: 'start', copy: { revision: 1 } },
    ])
    expect(returning(copy(1, 'a', { startedAt: NOW }), updated).said).toBe('')
    expect(returning(copy(1, 'a'), updated).steps).toMatchObject([
      { type: 'stop', successor: { nodeId: 'b', revision: 1 } },
    ])
    expect(returning(copy(1, 'a'), copy(2, 'b'))).toMatchObject({ said: '', isSettled: false })
  })

  it('a node with maxCopies takes no further copy, also in a drain, and an update replaces its copy in place', () => {
    const nodes = ['a', 'b'].map((id) => node(id, { maxCopies: 1 }))
    expect(plan(3, { nodes })).toMatchObject({ said: 'start 1a, start 2b', lacksNode: true })
    const copies = [copy(1, 'a'), copy(2, 'b')]
    expect(plan(2, { copies, nodes: [{ ...nodes[0]!, isDrained: true }, nodes[1]!] })).toMatchObject({
      said: '',
      lacksNode: true,
    })
    expect(plan(2, { copies, nodes, update: 'running' }, 2).steps).toMatchObject([{ successor: { nodeId: 'a' } }])
  })

  it('an avoided node gets a waiting copy only as the last choice, and never a running copy', () => {
    const avoided = node('a', { isAvoided: true })
    expect([[avoided, node('b', { tasks: 9 })], [avoided]].map((nodes) => plan(1, { nodes }).said)).toEqual([
      'start 1b',
      'start 1a',
    ])
    expect(plan(1, { copies: [copy(1, 'b')], nodes: [avoided, node('b', { isDrained: true })] }).said).toBe('')
  })

  it('a copy with data waits for its own node, and keeps other copies from taking its place', () => {
    const [running, other] = [copy(1, 'a', { hasData: true }), node('b')]
    const waiting = { ...running, state: 'waiting', failedOn: ['a', 'a', 'a'] } as const
    for (const own of [node('a', { state: 'lost' }), node('a', { isDrained: true })])
      for (const one of [running, waiting]) expect(plan(1, { copies: [one], nodes: [own, other] }).said).toBe('')
    expect(plan(2, { copies: [waiting], nodes: [other] })).toMatchObject({ said: 'start 2b', lacksNode: true })
    expect(plan(1, { copies: [waiting] }).said).toBe('start 1a')
    expect(plan(2, { copies: [{ ...waiting, endedAt: NOW }], nodes: [node('a', { maxCopies: 1 })] }).said).toBe('')
  })

  it('from any state, repeated planService calls reach exactly the desired set of copies, and no call mutates its arguments', async () => {
    const states = fc.constantFrom('failed', 'running', 'starting', 'stopped', 'stopping', 'waiting' as const)
    const anyCopy = fc.record({
      state: states,
      revision: fc.constantFrom(1, 2),
      nodeId: fc.constantFrom('a', 'b', 'c', 'd', 'removed'),
    })
    const nodes = [node('a'), node('b'), node('c', { isDrained: true }), node('d', { state: 'lost' })]
    const answer = { starting: 'running', stopping: 'stopped' } as const
    await fc.assert(
      fc.property(fc.array(anyCopy, { maxLength: 8 }), fc.nat(6), (given, replicas) => {
        const copies = new Map(given.map((one, at) => [at + 1, copy(at + 1, one.nodeId, one)]))
        for (let round = 0; round < 100; round += 1) {
          const now = NOW + round * MONITOR_MS
          const { steps, isSettled } = plan(replicas, { now, nodes, copies: Object.freeze([...copies.values()]) }, 2)
          if (isSettled) break
          for (const step of steps)
            if (step.type === 'forget') copies.delete(step.copy.slot)
            else if ('copy' in step) copies.set(step.copy.slot, Object.freeze(step.copy))
          for (const { state, ...one } of copies.values())
            if ((state === 'starting' || state === 'stopping') && one.nodeId !== 'd')
              copies.set(one.slot, { ...one, state: answer[state], startedAt: now })
        }
        const wanted = { state: 'running', revision: 2, nodeId: expect.toBeOneOf(['a', 'b']) as string }
        expect([...copies.values()]).toMatchObject(Array.from({ length: replicas }, () => wanted))
      }),
    )
  })
})
