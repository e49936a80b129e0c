import { describe, expect, it } from 'vitest'
import { createSealedFile } from '../../../../blocks/log/src/files/sealed-file.ts'
import { craftedLog, FIRST_SEGMENT, frame } from '../support/crafted-files.ts'
import { crashDisk } from '../support/crash-disk.ts'

describe('cutAhead of a sealed file', () => {
  it('truncates preallocated zeros, and does not touch a file without them', async () => {
    const { disk, context } = await craftedLog(crashDisk({ stepBytes: 4096 }))
    const file = await createSealedFile(context, 'file', FIRST_SEGMENT)
    const { body, ...head } = frame()
    await file.write(head, body)
    await file.publish()
    const calls = disk.calls()
    expect(await file.cutAhead()).toBe(false)
    expect(disk.calls()).toBe(calls)
    await file.fillAhead()
    expect(await file.cutAhead()).toBe(true)
    expect(disk.contents.get('file')!.bytes).toHaveLength(file.sizeBytes())
  })

  it('returns false if the file replaces a spare one on a disk that cannot overwrite files', async () => {
    const { context } = await craftedLog()
    const file = await createSealedFile(context, 'file', FIRST_SEGMENT, {
      name: 'spare',
      life: 0,
      sizeBytes: 0,
      keyId: '',
    })
    expect(await file.cutAhead()).toBe(false)
  })
})
