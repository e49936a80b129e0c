import { formatHex } from '@leastwise/base'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { decodeHeader, MAX_HEADER_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import { nameOfNext, nextName, parseFileName } from './file-names.ts'
import { type LogContext, proveHeader } from './log-context.ts'

// Specification: changes of several files
// - new data key: a snapshot and a segment are written under the next key, with `.next` after their names. The snapshot
//   has all entries; in a log with a hard state it has the committed ones, and the segment the rest. The last segment
//   has no entries. Then the key ring is replaced. Then all files under another key are removed, and the others lose
//   their `.next`. After a crash, opening removes the files with `.next` if the ring has the old key, and finishes the
//   change if it has the new one.

/** Returns the final names of the `.next` files whose data key is in the key ring, and authenticates their headers. */
async function readyNames(log: LogContext, names: readonly string[]): Promise<readonly string[]> {
  const ready: string[] = []
  for (const waiting of names) {
    const name = nameOfNext(waiting)
    const handle = name === null ? null : await log.files.open(waiting)
    if (name === null || handle === null) continue
    try {
      await proveHeader(log, handle, waiting)
      ready.push(name)
    } catch (error) {
      // An unknown key means that the key change never took effect. Any other error is damage, because these files were
      // complete before the key ring was saved.
      if (!(error instanceof RaftLogError && error.code === 'RECORD_UNKNOWN_KEY')) throw error
    } finally {
      await handle.close()
    }
  }
  return ready
}

async function isUnderWriteKey(log: LogContext, name: string): Promise<boolean> {
  const handle = await log.files.open(name)
  if (handle === null) return true
  try {
    const { keyId } = decodeHeader(await handle.read(0, MAX_HEADER_BYTES), name, log.suite)
    return formatHex(keyId) === log.keys.writeKeyId()
  } finally {
    await handle.close()
  }
}

/**
 * Finishes a change of the data key, once the key ring holds the new key. It removes the files under other keys, and
 * renames the `.next` files to their final names. After a crash, the next call finishes the work. A `.next` file whose
 * key is not in the ring was never part of the log, and is left alone.
 */
export async function takeNextFiles(log: LogContext): Promise<void> {
  const names = await log.files.list()
  const ready = await readyNames(log, names)
  if (ready.length === 0) return
  for (const name of names) {
    const kind = parseFileName(name)?.kind
    const mayGo = kind === 'segment' || kind === 'snapshot'
    if (mayGo && !(await isUnderWriteKey(log, name))) await log.files.remove(name)
  }
  // Make the removals durable before the renames. Otherwise a crash could leave old and new files under final names.
  await log.files.syncDirectory()
  for (const name of ready) await log.files.rename(nextName(name), name)
  await log.files.syncDirectory()
}
