// Keeps a whole state in a Raft storage that has only one snapshot. A backup is such a storage, and so is the first
// log of a cluster.

import { existsSync } from 'node:fs'
import { mkdir, mkdtempDisposable, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { decode, encode } from './adapter.ts'
import { hasFiles } from './directory.ts'
import type { State } from './state.ts'

export async function writeStateCopy(directory: string, unlockKey: string, state: State): Promise<void> {
  if (hasFiles(directory)) throw new Error(`${directory} already exists, and is not empty`)
  const storage = await openRaftStorage({ directory, unlockKey })
  try {
    const snapshot = { index: 1, term: 1, data: encode(state) }
    await storage.save({ hardState: { term: 1, vote: null, commit: 1 }, snapshot })
  } finally {
    await storage.close()
  }
}

/** An opening writes to the storage, and needs private files. So this opens a temporary copy, which is still encrypted. */
export async function readStateCopy(directory: string, unlockKey: string): Promise<State> {
  if (!existsSync(directory)) throw new Error(`${directory} does not exist`)
  await using temporary = await mkdtempDisposable(join(tmpdir(), 'raft-backup-'))
  await copyStorage(directory, temporary.path)
  if (!hasFiles(temporary.path)) throw new Error(`${directory} is not a backup`)
  await using storage = await openRaftStorage({ directory: temporary.path, unlockKey })
  // The log of a member has later entries, which its snapshot lacks.
  if (storage.snapshot === null || storage.lastIndex !== 1) throw new Error(`${directory} is not a backup`)
  return decode(storage.snapshot.data)
}

/** On a volume that all users can write to, the SDK keeps the first two inside the third. */
const STORAGE_PARTS = ['keys', 'log', '.leastwise-data']

async function copyStorage(source: string, target: string): Promise<void> {
  const names = (await readdir(source)).filter((name) => STORAGE_PARTS.includes(name))
  for (const name of names) await copyPrivately(join(source, name), join(target, name))
}

async function copyPrivately(source: string, target: string): Promise<void> {
  const stats = await stat(source)
  if (stats.isFile()) await writeFile(target, await readFile(source), { mode: 0o600 })
  if (!stats.isDirectory()) return
  await mkdir(target, { mode: 0o700 })
  for (const name of await readdir(source)) await copyPrivately(join(source, name), join(target, name))
}
