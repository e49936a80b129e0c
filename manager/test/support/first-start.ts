import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import { expect } from 'vitest'

/** An empty database. `afterCall` must run after each call that the replica with `slow` makes. */
export type FirstStartDatabase = (afterCall: () => Promise<void>) => Promise<{
  readonly slow: object
  readonly quick: object
}>

/** The quick replica may need a write for which the slow one holds a ticket. */
const LONGEST_HOLD_MS = 3000

/**
 * Holds a replica after one call of its first start, while another replica starts. Does so for each call, until a start
 * ends before that call. Both replicas must have one cluster.
 *
 * @returns the number of calls that were tried.
 */
export async function startBetweenAllCalls(create: FirstStartDatabase): Promise<number> {
  const common = { unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }
  for (let turn = 1; ; turn += 1) {
    let calls = 0
    const others: Promise<Manager>[] = []
    const { slow, quick } = await create(async () => {
      if ((calls += 1) !== turn) return
      others.push(openManager({ ...common, ...quick }))
      await Promise.race([Promise.allSettled(others), pause(LONGEST_HOLD_MS, null, { ref: false })])
    })
    await using first = await openManager({ ...common, ...slow })
    calls = Number.POSITIVE_INFINITY
    if (others[0] === undefined) return turn - 1
    await using second = await others[0]
    expect([turn, first.id, first.trustBundle]).toEqual([turn, second.id, second.trustBundle])
  }
}
