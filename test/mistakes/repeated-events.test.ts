// An application's queue may deliver an event twice. The second time gives back nothing that has ended since.
import * as identity from 'leastwise/identity/parts'
import { listTokens, mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens/parts'
import { describe, expect, it } from 'vitest'
import { nodeOf } from '../../blocks/membership/src/membership/membership-state.ts'
import { clusterId, HOUR_MS, manager, newId, now, ports, root, worker } from './support/cluster.ts'

/** Applies commands, and keeps their events. */
function createHistory<State, Command, Event>(decider: identity.Decider<State, Command, Event>) {
  let state = decider.initial
  const apply = (events: readonly Event[]) => events.reduce((next, event) => decider.evolve(next, event), state)
  return {
    run: (command: Command) => {
      const events = decider.decide(state, command)
      state = apply(events)
      return events
    },
    expectNoChangeBy: (events: readonly Event[]) => {
      expect(events).not.toEqual([])
      expect(apply(events)).toEqual(state)
    },
  }
}

describe('the registry of tokens', () => {
  const { initial, evolve, decide } = tokenRegistry
  const options = { ...ports, trustBundle: root.pem }
  const { token, id, events } = mintJoinToken(initial, { role: 'worker', uses: 2 }, options)
  const live = events.reduce(evolve, initial)
  const use = redeemJoinToken(live, token, { ...options, csr: worker.csr }).events
  const used = use.reduce(evolve, live)

  it('keeps the uses of a token that is minted again', () => {
    expect(events.reduce(evolve, used)).toEqual(used)
  })

  it('keeps a token revoked that is minted again', () => {
    const revoked = decide(live, { type: 'revoke', id, now }).reduce(evolve, live)
    expect(listTokens(events.reduce(evolve, revoked), now)).toMatchObject([{ state: 'revoked' }])
  })

  it('counts one join once', () => {
    expect(listTokens(use.reduce(evolve, used), now)).toMatchObject([{ state: 'live', uses: 1 }])
  })
})

describe('the membership', () => {
  function admitWorker() {
    const history = createHistory(identity.membership)
    const { nodeId, serial, notAfter } = worker.peer
    const certify = (id: identity.NodeId, csr: string, number: string) =>
      history.run({ type: 'record-certificate', nodeId: id, csr, certificate: csr, serial: number, notAfter })
    history.run({ type: 'admit', nodeId: manager.peer.nodeId, role: 'manager', csr: 'm', publicKeyHash: 'm', now })
    certify(manager.peer.nodeId, 'm', '01')
    const admission = history.run({ type: 'admit', nodeId, role: 'worker', csr: 'a', publicKeyHash: 'a', now })
    return { ...history, nodeId, certify, admission, recording: certify(nodeId, 'a', serial) }
  }

  it('keeps the record of a node that is admitted again', () => {
    const { admission, recording, expectNoChangeBy } = admitWorker()
    expectNoChangeBy([...admission, ...recording])
  })

  it('does not bring back an evicted node', () => {
    const { nodeId, run, admission, recording, expectNoChangeBy } = admitWorker()
    run({ type: 'evict', nodeId, reason: 'stolen', now })
    expectNoChangeBy([...admission, ...recording])
  })

  it('does not promote a demoted node again', () => {
    const { nodeId, run, expectNoChangeBy } = admitWorker()
    const promotion = run({ type: 'set-role', nodeId, role: 'manager', now })
    run({ type: 'set-role', nodeId, role: 'worker', now })
    expectNoChangeBy(promotion)
  })

  it('demotes a node also if a store has lost the epoch of that event', () => {
    const { nodeId, admission, recording, run } = admitWorker()
    const promotion = run({ type: 'set-role', nodeId, role: 'manager', now })
    const demotion = { type: 'role-changed', nodeId, role: 'worker', roleEpoch: null as never, at: now } as const
    const { initial, evolve } = identity.membership
    const state = [...admission, ...recording, ...promotion, demotion].reduce(evolve, initial)
    expect(nodeOf(state, nodeId)?.role).toBe('worker')
  })

  it('does not accept a replaced certificate again', () => {
    const { nodeId, run, certify, recording, expectNoChangeBy } = admitWorker()
    run({ type: 'renew', nodeId, csr: 'b', publicKeyHash: 'b' })
    certify(nodeId, 'b', '02')
    run({ type: 'use-certificate', nodeId, certificate: { serial: '02', notAfter: worker.peer.notAfter } })
    expectNoChangeBy(recording)
  })
})

it('an evicted operator stays evicted', () => {
  const { run, expectNoChangeBy } = createHistory(identity.operators)
  const operatorId = newId()
  const admission = run({ type: 'admit', operatorId, name: 'ada', now })
  const shown = { serial: '01', notAfter: now + HOUR_MS, fingerprint: 'a'.repeat(64) }
  const recording = run({ type: 'record-certificate', operatorId, ...shown })
  run({ type: 'evict', operatorId, reason: 'left', now })
  expectNoChangeBy([...admission, ...recording])
})

it('a CA that is founded again keeps its later changes', () => {
  const { run, expectNoChangeBy } = createHistory(identity.clusterAuthority)
  const terms = { clusterId, certificate: root.pem, privateKey: null, now }
  const founding = run({ type: 'found', ...terms, lifetimeMs: 24 * HOUR_MS })
  run({ type: 'set-lifetime', lifetimeMs: HOUR_MS })
  expectNoChangeBy(founding)
})
