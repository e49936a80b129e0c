import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { openLogStore } from '../../../packages/manager/src/state/log/log-store.ts'

const ENTRIES = 5_000
const TEXT = 'x'.repeat(96)
/** Includes the JSON punctuation around the string. */
const ENTRY_BYTES = 100

/**
 * Returns the indices at which snapshots were saved. Each takes `snapshotBytes`, and `sizeOf` returns the removable
 * bytes.
 */
async function keptAt(snapshotBytes: number, sizeOf: (count: number) => number = () => 0): Promise<readonly bigint[]> {
  const log = memoryLog()
  const kept: bigint[] = []
  const store = await openLogStore<number, string, string>(
    {
      ...log,
      saveSnapshot: async (snapshot) => {
        kept.push(snapshot.index)
        await log.saveSnapshot(snapshot)
      },
    },
    {
      initial: 0,
      decide: (_count, commands) => commands,
      evolve: (count) => count + 1,
      replay: (count) => count + 1,
      restore: () => 0,
      snapshotOf: async (_count, index, term) =>
        await Promise.resolve({ index, term, data: new Uint8Array(snapshotBytes) }),
      sizeOf,
    },
  )
  for (let count = 0; count < ENTRIES; count += 1) await store.commit(() => [TEXT])
  return kept
}

describe('the snapshot schedule of a log store', () => {
  it('writes a snapshot after 1,000 log entries', async () => {
    expect(await keptAt(100)).toEqual([1_000n, 2_000n, 3_000n, 4_000n, 5_000n])
  })

  it('for a large state, writes the next snapshot only when the new log entries are as large as the state', async () => {
    expect(await keptAt(2_500 * ENTRY_BYTES)).toEqual([1_000n, 3_500n])
  })

  it('writes a snapshot earlier if the state has shrunk a lot', async () => {
    const sizeOf = (count: number): number => (count < 2_200 ? 200_000 : 0)
    expect(await keptAt(2_500 * ENTRY_BYTES, sizeOf)).toEqual([1_000n, 2_200n, 4_700n])
  })
})
