// Reads and extends `identity.evicted`, which has a line `NODE CLUSTER` for each eviction that a server has seen.
// With it, the server still refuses those nodes after its CA was restored from an older backup.
// Operators edit this file, so the reader accepts what an editor makes of it.

import { constants, type FileHandle, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCodeOf } from '@leastwise/base'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'

/** A node id and a cluster id, with any spaces or punctuation between them. */
const ENTRY = /\b([0-9a-z]{25})\W+([0-9a-z]{25})\b/g
const LINE_FEED = 0x0a

/** Runs `use` with the open file. It follows no symbolic link, and does not wait for the other end of a pipe. */
async function withRegularFile<Result>(
  path: string,
  flags: number,
  use: (file: FileHandle, size: number) => Promise<Result>,
): Promise<Result> {
  const file = await open(path, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK, 0o600)
  try {
    const stats = await file.stat()
    if (!stats.isFile()) throw new Error('it is not a regular file')
    return await use(file, stats.size)
  } finally {
    await file.close()
  }
}

async function readLines(block: Block): Promise<readonly string[]> {
  try {
    const text = await withRegularFile(
      block.pathOf('evicted'),
      constants.O_RDONLY,
      async (file) => await file.readFile('latin1'),
    )
    // Ids are ASCII. So without its zero bytes, UTF-16 reads the same, even after the server has appended to it.
    return text
      .replaceAll('\0', '')
      .toLowerCase()
      .split(/\r\n|\r|\n/)
  } catch (cause) {
    if (errorCodeOf(cause) === 'ENOENT') return []
    throw new IdentityError(
      'EVICTION_FILE_FAILED',
      `identity.evicted cannot be read in ${block.place}; check that it is a regular file of this user`,
      { cause },
    )
  }
}

/** Returns the ids of the evicted nodes of one cluster. It warns of the first line that it does not understand. */
export async function readEvictedFile(block: Block, clusterId: string): Promise<Set<string>> {
  const nodeIds = new Set<string>()
  let firstBadLine: number | undefined
  for (const [index, line] of (await readLines(block)).entries()) {
    const [content = ''] = line.split('#', 1)
    const entries = [...content.matchAll(ENTRY)]
    if (entries.length === 0 && /\w/.test(content)) firstBadLine ??= index + 1
    for (const [, nodeId = '', entryClusterId] of entries) if (entryClusterId === clusterId) nodeIds.add(nodeId)
  }
  if (firstBadLine !== undefined)
    emitWarning(
      `line ${firstBadLine} of identity.evicted in ${block.place} is ignored, because it is not a node id and a cluster id; correct or remove it`,
      { code: 'LEASTWISE_EVICTION_FILE' },
    )
  return nodeIds
}

async function endsInsideLine(file: FileHandle, size: number): Promise<boolean> {
  if (size === 0) return false
  const { buffer: lastByte } = await file.read(Buffer.alloc(1), 0, 1, size - 1)
  return lastByte[0] !== LINE_FEED
}

/** Adds a line for each node, and flushes it to the disk. The first call creates the file. */
export async function appendToEvictedFile(block: Block, clusterId: string, nodeIds: readonly string[]): Promise<void> {
  const path = block.pathOf('evicted')
  const lines = nodeIds.map((nodeId) => `${nodeId} ${clusterId}\n`).join('')
  await withRegularFile(path, constants.O_RDWR | constants.O_APPEND | constants.O_CREAT, async (file, size) => {
    // A line that a crash has left unfinished must not spoil the next one.
    const separator = (await endsInsideLine(file, size)) ? '\n' : ''
    try {
      await file.appendFile(separator + lines)
      await file.sync()
      if (size === 0) await syncDirectory(dirname(path))
    } catch (error) {
      // After a failed flush, the lines stay readable but may never reach the disk. A restart must write them again.
      await file.truncate(size).catch(() => undefined)
      throw error
    }
  })
}
