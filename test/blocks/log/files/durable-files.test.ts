import { existsSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { writeBackupFile } from 'leastwise/raftlog/node'
import { describe, expect, it, vi } from 'vitest'
import { lockDirectory } from '../../../../blocks/log/src/disk/directory-lock.ts'
import { nodeFiles } from '../../../../blocks/log/src/disk/node-files.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

describe('a backup file', () => {
  it('is flushed completely before it gets its name', async () => {
    const path = join(tempDir(), 'backup')
    const some = await open(join(tempDir(), 'some'), 'w')
    const files = Object.getPrototypeOf(some) as FileHandle
    await some.close()
    const flushed: { readonly bytes: number; readonly named: boolean }[] = []
    for (const name of ['sync', 'datasync'] as const) {
      const flush = files[name]
      vi.spyOn(files, name).mockImplementation(async function (this: FileHandle) {
        await flush.call(this)
        flushed.push({ bytes: (await this.stat()).size, named: existsSync(path) })
      })
    }
    async function* pieces() {
      yield new Uint8Array(1000).fill(1)
      yield new Uint8Array(500).fill(2)
      return await Promise.resolve({} as never)
    }
    try {
      await writeBackupFile(path, pieces())
    } finally {
      vi.restoreAllMocks()
    }
    expect(statSync(path).size).toBe(1500)
    expect(flushed).toContainEqual({ bytes: 1500, named: false })
  })
})

describe('the lock of a directory', () => {
  it('is not released if another process has taken it since', async () => {
    const directory = tempDir()
    const { release } = await lockDirectory(directory)
    const path = join(directory, 'LOCK')
    const mine = readFileSync(path, 'utf8')
    const his = mine.replace(/\S+\s*$/, 'another\n')
    expect(his).not.toBe(mine)
    writeFileSync(path, his)
    await release()
    expect(readFileSync(path, 'utf8')).toBe(his)
    writeFileSync(path, mine)
    await release()
    expect(existsSync(path)).toBe(false)
  })

  it('excludes a process in another PID namespace until the holder releases it', requires('Linux'), async () => {
    const directory = tempDir()
    const path = join(directory, 'LOCK')
    const { release } = await lockDirectory(directory)
    // As seen from another container, where no process has that pid.
    const mine = readFileSync(path, 'utf8')
    writeFileSync(path, mine.replace(/^\d+/, '999999999').replace(/\S+\s*$/, 'pid:[1]\n'))
    await expect(lockDirectory(directory)).rejects.toThrowCode('LOG_BUSY')
    writeFileSync(path, mine)
    await release()
    await (await lockDirectory(directory)).release()
    expect(readdirSync(directory)).toEqual([])
  })

  it(
    'is never taken from a holder in another container without a socket, and the error names the remedy',
    requires('Linux'),
    async () => {
      const directory = tempDir()
      const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
      writeFileSync(join(directory, 'LOCK'), `999999999 1 ${boot} 0123456789abcdef pid:[1]\n`)
      await expect(lockDirectory(directory)).rejects.toThrow(/another container.*remove the file LOCK/)
    },
  )

  it(
    "works if the directory's path is too long for a socket, and if a killed process left its socket",
    requires('Linux'),
    async () => {
      const directory = join(tempDir(), 'a'.repeat(120))
      const files = nodeFiles(directory)
      await files.enter({ create: true })
      const first = await lockDirectory(directory)
      await expect(lockDirectory(directory)).rejects.toThrowCode('LOG_BUSY')
      const held = readFileSync(join(directory, 'LOCK'), 'utf8')
      await first.release()
      const [, socket = ''] = /(LOCK\.\S+\.sock)/.exec(held) ?? []
      writeFileSync(join(directory, socket), '')
      writeFileSync(join(directory, 'LOCK'), held)
      const second = await lockDirectory(directory)
      expect(second.isInherited).toBe(true)
      await second.release()
      expect(readdirSync(directory)).toEqual([])
    },
  )
})

describe('a segment whose flush failed', () => {
  const LONG_AGO = new Date(0)

  it('is rewritten when the log is next opened, and only then', async () => {
    const directory = tempDir()
    const path = join(directory, 'segment')
    const isWrittenAnew = async (): Promise<boolean> => {
      utimesSync(path, LONG_AGO, LONG_AGO)
      const files = nodeFiles(directory)
      const unlock = await files.lock()
      await files.renew?.('segment')
      await unlock()
      expect(readFileSync(path, 'utf8')).toBe('entries')
      return statSync(path).mtimeMs > 0
    }
    const files = nodeFiles(directory)
    const unlock = await files.lock()
    const handle = await files.create('segment')
    await handle.append([new TextEncoder().encode('entries')])
    await handle.sync()
    await handle.close()
    // Flushing a closed file fails in the same way as a flush on a broken disk.
    await expect(handle.sync()).rejects.toThrowCode('LOG_FAILED')
    await unlock()

    // A process that only takes and releases the lock leaves the rewrite to the next process.
    await (await nodeFiles(directory).lock())()
    expect(await isWrittenAnew()).toBe(true)
    expect(await isWrittenAnew()).toBe(false)
    expect(readdirSync(directory)).toEqual(['segment'])
  })
})
