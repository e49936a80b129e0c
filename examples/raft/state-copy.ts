// Keeps a whole state in a Raft storage that has only one snapshot. A backup is such a storage, and so is the first
// log of a cluster.

import { existsSync } from 'node:fs'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { decode, encode } from './adapter.ts'
import type { State } from './state.ts'

export async function writeStateCopy(directory: string, unlockKey: string, state: State): Promise<void> {
  if (existsSync(directory)) throw new Error(`${directory} already exists`)
  const storage = await openRaftStorage({ directory, unlockKey })
  try {
    const snapshot = { index: 1, term: 1, data: encode(state) }
    await storage.save({ hardState: { term: 1, vote: null, commit: 1 }, snapshot })
  } finally {
    await storage.close()
  }
}

export async function readStateCopy(directory: string, unlockKey: string): Promise<State> {
  if (!existsSync(directory)) throw new Error(`${directory} does not exist`)
  const storage = await openRaftStorage({ directory, unlockKey })
  try {
    // The log of a member has later entries, which its snapshot lacks.
    if (storage.snapshot === null || storage.lastIndex !== 1) throw new Error(`${directory} is not a backup`)
    return decode(storage.snapshot.data)
  } finally {
    await storage.close()
  }
}
