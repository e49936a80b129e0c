import { execFileSync } from 'node:child_process'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { nodeCipherSuite, openRaftStorage } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { lockDirectory } from '../../../../blocks/log/src/disk/directory-lock.ts'
import { decodeHeader } from '../../../../packages/raftlog/src/format/file-header.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn } from '../support/log-support.ts'

describe('the file LOCK', () => {
  it.each<[string, (path: string) => void]>([
    ['a pipe', (path) => void execFileSync('mkfifo', [path])],
    ['larger than 1 KiB', (path) => writeFileSync(path, 'x'.repeat(1025))],
  ])('is not replaced if it is %s', requires('POSIX'), async (_, create) => {
    const directory = tempDir()
    create(join(directory, 'LOCK'))
    await expect(lockDirectory(directory)).rejects.toThrowCode('DIRECTORY_UNSAFE')
  })

  it.each(['0', 'damaged   mark pid:[1]'])('with the text %j names no process, and is taken over', async (text) => {
    const directory = tempDir()
    writeFileSync(join(directory, 'LOCK'), text)
    const lock = await lockDirectory(directory)
    await lock.release()
    expect(lock.isInherited).toBe(true)
  })
})

it.each(['keys', 'log'])('a Raft storage that has lost its %s does not start empty', async (lost) => {
  const directory = tempDir()
  await (await openRaftStorage({ directory })).close()
  expect(readdirSync(join(directory, 'log'))).toHaveLength(1)
  rmSync(join(directory, lost), { recursive: true })
  await expect(openRaftStorage({ directory })).rejects.toThrow('has lost')
})

describe('a log does not open with a segment', () => {
  async function emptyLog() {
    const disk = crashDisk()
    await (await createOn(disk)).close()
    const [name, { bytes }] = [...disk.contents][0]!
    return { disk, name, bytes: Buffer.from(bytes) }
  }

  it('whose header has a forged tag and a correct checksum', async () => {
    const { disk, name, bytes } = await emptyLog()
    const checksumAt = decodeHeader(bytes, name, nodeCipherSuite).lengthBytes - 4
    bytes.fill(0, checksumAt - 16, checksumAt).writeUInt32BE(crc32(bytes.subarray(0, checksumAt)), checksumAt)
    disk.put(name, bytes)
    await expect(openOn(disk)).rejects.toThrow('the file header is not authentic')
  })

  it('under the name of another segment', async () => {
    const { disk, name, bytes } = await emptyLog()
    disk.erase(name)
    disk.put(name.replace(/\d(?=\D*$)/, '7'), bytes)
    await expect(openOn(disk)).rejects.toThrow('does not match its header')
  })
})

it('a log that has lost an installed snapshot does not return to its former entries', async () => {
  const disk = crashDisk()
  const data = Uint8Array.of(1)
  await using log = await createOn(disk)
  await log.append([data, data, data])
  const formerFiles = [...disk.contents].map(([name, { bytes }]) => [name, Uint8Array.from(bytes)] as const)
  await log.installSnapshot({ index: 9n, term: 1n, data })
  await log.append([data])

  const damaged = disk.afterCrash('kept', 0)
  for (const name of [...damaged.contents.keys()].filter((each) => each.includes('snap'))) damaged.erase(name)
  for (const [name, bytes] of formerFiles) damaged.put(name, bytes)
  await expect(openOn(damaged)).rejects.toThrow('the snapshot before the last segment is missing')
})
