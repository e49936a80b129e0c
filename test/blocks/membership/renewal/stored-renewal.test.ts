import { membership, parseNodeId } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'

it('membership replays a renewal whose absent field a database returns as null', () => {
  const { initial, decide, evolve } = membership
  const nodeId = parseNodeId('n'.repeat(25))
  const admitted = decide(initial, { type: 'admit', nodeId, role: 'worker', csr: 'first', publicKeyHash: 'a', now: 1 })
  const renewal = { type: 'renewal-received', nodeId, csr: 'second', publicKeyHash: 'b', by: null as never } as const
  expect(nodeOf([...admitted, renewal].reduce(evolve, initial), nodeId)?.csr).toBe('second')
})
