// Writes entries and snapshots to a Raft storage, locks it, and opens it again. Some indexes are wrong, and some file
// calls fail.

import type { OpenRaftStorage } from '@leastwise/raftlog'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { systemError, watchFileCalls } from './file-calls.ts'
import type { Scenario, Stage } from './scenario.ts'

const STEPS = 30

async function writeAtRandom({ dice, trace }: Stage, storage: OpenRaftStorage): Promise<void> {
  const { lastIndex, hardState } = storage
  const index = Math.max(1, lastIndex + dice.pick([-2, -1, 0, 1, 1, 1, 2]))
  const term = Math.max(1, hardState.term + dice.pick([0, 0, 1]))
  const data = new Uint8Array(dice.bytes(2))
  const entries = [index, index + 1].map((entryIndex) => ({ index: entryIndex, term, data }))
  const nextState = { term, vote: null, commit: Math.max(hardState.commit, index - dice.below(2)) }
  const roll = dice.below(100)
  if (roll < 55) await trace.call('save', () => storage.save({ hardState: nextState, entries }))
  else if (roll < 65) await trace.call('install', () => storage.save({ hardState: nextState, snapshot: entries[1]! }))
  else if (roll < 80) await trace.call('saveSnapshot', () => storage.saveSnapshot({ index, data }))
  else if (roll < 90) await trace.call('compact', () => storage.compact(storage.snapshot?.index ?? index))
  else await trace.call('truncate', () => storage.truncate(index))
}

function describe(storage: OpenRaftStorage): unknown {
  return [storage.hardState, storage.snapshot, storage.entries(storage.firstIndex)]
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace, directory } = stage
  let unlockKey = generateUnlockKey()
  let isDiskFailing = false
  using _files = watchFileCalls((call) => {
    if (isDiskFailing && /^(open|rename) /.test(call)) throw systemError('EIO')
  })
  let storage = await release.openRaftStorage({ directory, unlockKey })
  try {
    for (let step = 0; step < STEPS; step += 1) {
      const isFaulty = dice.oneIn(4)
      isDiskFailing = isFaulty
      await writeAtRandom(stage, storage)
      isDiskFailing = false
      await trace.call('the content', async () => describe(storage))
      if (!isFaulty && !dice.oneIn(10)) continue

      await trace.call('close', storage.close)
      storage = await release.openRaftStorage({ directory, unlockKey })
      trace.note('after the restart', describe(storage))
      if (dice.oneIn(3)) {
        unlockKey = generateUnlockKey()
        await storage.lock({ unlockKey })
      }
    }
  } finally {
    await storage.close()
  }
}

export const RAFT_WRITES: Scenario = {
  play,
  seeds: 5,
  cases: ['install returns', 'saveSnapshot returns', 'compact returns', 'save throws', 'EIO'],
}
