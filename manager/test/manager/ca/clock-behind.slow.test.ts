import { type MembershipCommand, membership } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { testNodeId } from '../../../../test/support/test-authority.ts'
import { renewCertificatesOverMaxLifetime } from '../../../packages/manager/src/ca/issuing/renew-over-max-lifetime.ts'

const [START, HOUR_MS] = [Date.UTC(2026, 10, 21), 3_600_000]

it('a replica whose clock is behind asks a node to renew once a minute, and not after each renewal', async () => {
  const nodeId = testNodeId(1)
  const state = { authority: { phase: 'founded', lifetimeMs: HOUR_MS }, membership: membership.initial }
  const apply = (command: MembershipCommand): void => {
    state.membership = membership.decide(state.membership, command).reduce(membership.evolve, state.membership)
  }
  let seconds = -20
  const askedAt: number[] = []
  // The other replica issues the certificates, with a clock that is an hour later.
  const issue = (type: 'admit' | 'renew'): void => {
    const [csr, serial, now] = [`csr ${seconds}`, `0${askedAt.length}`, START + HOUR_MS + seconds * 1000]
    apply({ type, role: 'worker', nodeId, csr, publicKeyHash: csr, now })
    apply({ type: 'record-certificate', nodeId, csr, certificate: 'pem', serial, notAfter: now + HOUR_MS })
  }
  issue('admit')
  const control = new AbortController()
  const store = {
    state() {
      seconds += 20
      if (seconds === 80) control.abort()
      return state
    },
    async commit(plan: (given: typeof state) => { command: MembershipCommand }[]) {
      for (const { command } of plan(state)) apply(command)
      askedAt.push(seconds)
      issue('renew')
    },
  }
  const events: unknown[] = []
  const options = { store, presence: { get: () => 'ready' }, now: () => START + seconds * 1000 }
  await renewCertificatesOverMaxLifetime(
    { ...options, nodeId: testNodeId(2), announce: (event: unknown) => events.push(event) } as never,
    control.signal,
  )
  expect({ askedAt, events }).toEqual({ askedAt: [0, 60], events: [] })
})
