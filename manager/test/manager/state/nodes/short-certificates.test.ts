import { evictionBook, type MembershipCommand, membership, operators } from 'leastwise/identity/parts'
import { tokenRegistry } from 'leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { testNodeId } from '../../../../../test/support/test-authority.ts'
import { decideMembershipCommand } from '../../../../packages/manager/src/state/nodes/decide-membership.ts'

const [MINUTE, HOUR] = [60_000, 3_600_000]

/** Gives a node a one-hour certificate after each pause, and returns the number of evictions. */
function evictionsAfter(pauses: readonly number[]): number {
  const nodeId = testNodeId(1)
  const parts = {
    membership: membership.initial,
    evictions: evictionBook.initial,
    operators: operators.initial,
    tokens: tokenRegistry.initial,
  }
  let now = Date.UTC(2026, 11, 1)
  const commit = (command: MembershipCommand): void => {
    for (const change of decideMembershipCommand(parts, command, now)) {
      if (change.part === 'membership') parts.membership = membership.evolve(parts.membership, change.event)
      if (change.part === 'evictions') parts.evictions = evictionBook.evolve(parts.evictions, change.event)
    }
  }
  for (const [at, pauseMs] of pauses.entries()) {
    now += pauseMs
    const serial = (0x1000 + at).toString(16)
    const request = { nodeId, csr: serial, publicKeyHash: serial, now }
    commit(at === 0 ? { type: 'admit', role: 'manager', ...request } : { type: 'renew', ...request })
    commit({ type: 'record-certificate', nodeId, csr: serial, certificate: serial, serial, notAfter: now + HOUR, now })
  }
  return parts.evictions.size
}

describe('the renewals of one-hour certificates at a manager', () => {
  it('add no eviction if the node renews on time', () => {
    expect(evictionsAfter(Array.from({ length: 40 }, () => 40 * MINUTE))).toBe(0)
  })

  it('evict a certificate that only a step of the clock makes look expired', () => {
    expect(evictionsAfter([...Array.from({ length: 16 }, () => 1000), 1000 * HOUR])).toBe(1)
  })
})
