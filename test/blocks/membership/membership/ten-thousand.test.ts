import { nextToShorten } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { changedNodes, nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { testNodeId } from '../../../support/test-authority.ts'
import { allNodes, counting, looksOf, NODES, NOW, withRecord } from '../support/counted-nodes.ts'
import { DAY_MS } from '../support/rotation-support.ts'

const all = allNodes()

describe('only a few of ten thousand node records are read', () => {
  it('by nextToShorten, which reads only the changed rows of the map', () => {
    let members = all
    const next = (): readonly string[] =>
      nextToShorten(members, { lifetimeMs: DAY_MS, now: NOW, isReachable: () => true, window: 2 })
    const first = looksOf(next)
    expect(first).toBeGreaterThanOrEqual(NODES)
    expect(looksOf(next)).toBeLessThan(NODES / 20)
    members = withRecord(members, counting(17, { status: 'rotate' }))
    // The map has 64 rows, and only one of them has changed.
    expect(looksOf(next)).toBeLessThan(first / 20)
    expect(next()).toHaveLength(1)
  })

  it('by changedNodes, which compares records without reading them', () => {
    const after = withRecord(withRecord(all, counting(4711)), counting(NODES))
    const changed = looksOf(() => {
      expect([...changedNodes(all, after)].sort()).toEqual([testNodeId(4711), testNodeId(NODES)].sort())
    })
    expect(changed).toBe(0)
    expect([...changedNodes(after, after)]).toEqual([])
    expect(nodeOf(after, testNodeId(NODES))?.nodeId).toBe(testNodeId(NODES))
  })
})
