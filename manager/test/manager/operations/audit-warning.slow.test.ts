import { describe, expect, it } from 'vitest'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { listStateWarnings } from '../../../packages/manager/src/operations/health/warnings.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import { auditStatePart } from '../../../packages/manager/src/state/parts/audit-trail.ts'

const DAY_MS = 86_400_000

describe('the warning audit-overflowing', () => {
  it('stands from the first dropped record until the oldest kept record is a day old', async () => {
    const at = Date.now()
    let state = decideCluster(emptyCluster, (await createNewCluster(at)).orders).reduce(evolveCluster, emptyCluster)
    const isWarned = (now: number): boolean => {
      const context = {
        store: { state: () => state },
        presence: { fleet: { waiting: () => [], removed: () => [], held: () => [] } },
        engine: {},
        now: () => now,
      }
      return listStateWarnings(context as never, [], now).some(({ kind }) => kind === 'audit-overflowing')
    }
    const targets = [{ kind: 'secret', name: 'x'.repeat(4_000_000) }]
    const record = { at, by: { kind: 'socket' }, operation: 'secret/rm', targets } as const
    while (state.audit.first === 1) {
      expect(isWarned(at)).toBe(false)
      state = { ...state, audit: auditStatePart.evolve(state.audit, { type: 'change-recorded', record }) }
    }
    expect([at, at + DAY_MS - 1, at + DAY_MS].map(isWarned)).toEqual([true, true, false])
  })
})
