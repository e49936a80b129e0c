import { constants, existsSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import { systemFiles } from '@leastwise/mtls/key-file/files.ts'
import type { IdentityState } from '../settings/node-storage.ts'

/** A node offers a megabyte of lists, which is this much in Base64. The file is cut to this size when it has doubled. */
const KEPT_BYTES = 1_400_000

const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants

const pathIn = (directory: string): string => join(directory, 'evictions.signed')
/** This empty file exists while a restored manager has not got the lists. */
const owedPathIn = (directory: string): string => join(directory, 'evictions.owed')

/** Returns the whole lines among the last bytes of the file. */
async function readNewest(path: string): Promise<string> {
  const file = await open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
  try {
    const { size } = await file.stat()
    const buffer = Buffer.alloc(Math.min(size, KEPT_BYTES))
    const { bytesRead } = await file.read(buffer, 0, buffer.length, size - buffer.length)
    const text = buffer.toString('latin1', 0, bytesRead)
    return text.slice(Math.max(0, text.indexOf('\n')))
  } finally {
    await file.close()
  }
}

/**
 * Opens the file of the signed eviction lists that a node keeps for a restored manager. Each list is appended in
 * Base64, between an LF and a full stop. So a write that a crash has cut off is recognized, and spoils no other list.
 */
export function openSignedLists(directory: string): IdentityState['signedLists'] {
  const path = pathIn(directory)
  const append = async (to: string, line: string): Promise<number> => {
    const file = await open(to, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0o600)
    try {
      await file.appendFile(line)
      return (await file.stat()).size
    } finally {
      await file.close()
    }
  }
  return {
    keep: async (list) => {
      if ((await append(path, `\n${Buffer.from(list).toString('base64')}.`)) <= 2 * KEPT_BYTES) return
      rmSync(`${path}.tmp`, { force: true })
      await replaceAtomically(path, `${path}.tmp`, [Buffer.from(await readNewest(path), 'latin1')])
    },
    read: async () =>
      (await readNewest(path))
        .split('\n')
        .flatMap((line) => (/^[\w+/=]+\.$/.test(line) ? [Buffer.from(line.slice(0, -1), 'base64')] : [])),
    isOwed: () => existsSync(owedPathIn(directory)),
    setOwed: async (isOwed) => {
      if (isOwed) await append(owedPathIn(directory), '')
      else rmSync(owedPathIn(directory), { force: true })
      await systemFiles.syncDirectory(directory)
    },
  }
}

export function deleteSignedLists(directory: string): void {
  for (const path of [owedPathIn(directory), pathIn(directory)]) rmSync(path, { force: true })
}
