import type { SealedLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { crashDisk, LOSSES, stopsIn } from '../support/crash-disk.ts'
import {
  checkSurvivor,
  compacting,
  follower,
  live,
  look,
  openWithEither,
  sights,
  uncommitted,
} from '../support/raft-lives.ts'

describe.each([
  ['a follower’s', follower, 1, undefined],
  ['a follower’s', follower, 600, 2048],
  ['a follower’s', follower, 1 << 20, 2048],
  ['an uncommitted', uncommitted, 600, 2048],
  ['a compacting', compacting, 1 << 20, 2048],
  ['a compacting', compacting, 900, 512],
] as const)('%s log, %#', (_, steps, segmentBytes, stepBytes) => {
  it.each(['dropped', 'kept', 'torn'] as const)(
    'has the state before or after the interrupted step after any crash, unsynced data %s',
    async (what) => {
      const seen = await sights(steps)
      const whole = crashDisk({ stepBytes })
      expect(await live(whole, steps, segmentBytes)).toBe(steps.length)
      const calls = whole.calls()
      expect(calls).toBeGreaterThan(80)
      expect(await look((await openWithEither(whole)) as SealedLog)).toEqual(seen.at(-1))
      let heard: number | null = null
      const stops = await stopsIn(
        stepBytes,
        async (disk) =>
          await live(disk, steps, segmentBytes, (done) => {
            heard = done
          }),
        () => heard,
        // The three kinds of tearing in turn.
        (at) => [[what === 'torn' ? LOSSES[2 + (at % 3)]! : what, at]],
      )
      expect(stops).toHaveLength(calls)
      for (const { at, loss, disk, heard: done } of stops) {
        try {
          await checkSurvivor(disk, done, seen)
        } catch (error) {
          throw new Error(`stopped at call ${at}, unsynced data ${loss}, after ${done} steps`, { cause: error })
        }
      }
    },
  )
})
