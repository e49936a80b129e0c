import { describe, expect, it } from 'vitest'
import { segmentName, snapshotName } from '../../../../blocks/log/src/files/file-names.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const FIRST = segmentName(1n)

describe('a log that is being opened', () => {
  it.each([
    ['the directory is listed', 0, 'file vanished'],
    ['its header is read', 1, 'segment vanished'],
  ])('gives LOG_GAP if a segment is removed after %s', async (_, reads, cause) => {
    const disk = crashDisk()
    await (await createOn(disk)).close()
    let left = reads
    const open = async (name: string) => {
      if (name === FIRST && left-- === 0) disk.erase(name)
      return await disk.files.open(name)
    }
    await expect(openOn(disk, { files: { ...disk.files, open } })).rejects.toMatchObject({
      code: 'LOG_GAP',
      message: expect.stringContaining(cause) as string,
    })
  })
})

describe('an open log', () => {
  it('gives RECORD_TRUNCATED, and not fewer entries, if its last frame is cut off', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    const shorter = disk.contents.get(FIRST)!.bytes.slice()
    await log.append([utf8('b')])
    expect(await readAll(log)).toEqual(['1:1:a', '2:1:b'])
    disk.put(FIRST, shorter)
    await expect(readAll(log)).rejects.toThrowCode('RECORD_TRUNCATED')
  })

  it('gives null before its first snapshot, but LOG_GAP if the snapshot file is removed', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    expect(await log.loadSnapshot()).toBeNull()
    const snapshot = { index: 1n, term: 1n, data: utf8('state') }
    await log.saveSnapshot(snapshot)
    expect(await log.loadSnapshot()).toEqual(snapshot)
    disk.erase(snapshotName(1n))
    await expect(log.loadSnapshot()).rejects.toThrowCode('LOG_GAP')
  })
})
