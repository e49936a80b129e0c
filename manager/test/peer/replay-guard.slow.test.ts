import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { errorCodeOf } from '../../packages/contract/src/errors.ts'
import { createFreshnessGuard } from '../../packages/peer/src/proofs/proof-freshness.ts'
import { createReplayGuard } from '../../packages/peer/src/proofs/replay-guard.ts'

const SMALL = { share: 4, leastShare: 2, total: 12 }

describe('the replay cache for DPoP request proofs', () => {
  it('never accepts a proof twice, even after entries are dropped or the clock jumps', async () => {
    const step = fc.record({ node: fc.nat(3), proof: fc.nat(25), moveMs: fc.integer({ min: -40_000, max: 70_000 }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120, size: 'max' }), (steps) => {
        const guard = createReplayGuard(SMALL)
        const times = new Map<string, number>()
        const taken: string[] = []
        let now = 0
        for (const { node, proof, moveMs } of steps) {
          now += proof % 3 === 0 ? moveMs : 1
          const id = `${node} ${proof}`
          const madeAt = times.get(id) ?? now
          times.set(id, madeAt)
          try {
            guard.take({ nodeId: String(node), id, madeAt }, now)
            taken.push(id)
          } catch (error) {
            if (errorCodeOf(error) !== 'PROOF_REPLAYED') throw error
          }
        }
        expect(new Set(taken).size).toBe(taken.length)
      }),
    )
  })

  it('keeps a bounded size when some nodes send very many proofs, and still accepts a delayed proof of another node', () => {
    const guard = createReplayGuard(SMALL)
    for (let at = 1; at <= 5000; at += 1)
      for (const nodeId of ['loud', 'louder']) guard.take({ nodeId, id: String(at), madeAt: at }, at)
    expect(guard.size()).toBeLessThanOrEqual(16)
    guard.take({ nodeId: 'quiet', id: '1', madeAt: 1 }, 5000)
    expect(() => {
      guard.take({ nodeId: 'loud', id: '1', madeAt: 1 }, 5000)
    }).toThrowCode('PROOF_REPLAYED')
  })

  it('drops the entries of nodes whose proofs have all expired', () => {
    const guard = createReplayGuard()
    for (let node = 0; node < 1000; node += 1) guard.take({ nodeId: String(node), id: 'a', madeAt: 0 }, 0)
    guard.take({ nodeId: 'last', id: 'a', madeAt: 61_000 }, 61_000)
    expect(guard.size()).toBe(1)
  })
})

it('after very many uploads of a node, a late one is refused, and a used one is never accepted again', () => {
  let now = 0
  const guard = createFreshnessGuard({ now: () => now }, () => true)
  const take = (id: string, madeAt = now): void =>
    guard.take({ nodeId: 'a', id, madeAt, isUpload: true, maxAgeMs: 900_000, startedAt: 0 })
  take('used')
  for (; now < 250_000; now += 10) take(String(now))
  for (const id of ['used', 'late']) expect(() => take(id, 0)).toThrowCode('PROOF_REPLAYED')
  take('late, but remembered', 150_005)
})
