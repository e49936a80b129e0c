import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { systemFiles } from '../../../../blocks/mtls/src/key-file/files.ts'
import { filesContract } from '../../../ports/files.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { memoryDisk } from '../support/memory-disk.ts'

filesContract('system', () => ({ files: systemFiles, directory: tempDir() }))
filesContract('memory disk of the crash tests', () => ({ files: memoryDisk().files(), directory: '/disk' }))

it(
  'systemFiles.read refuses a symbolic link, and returns no bytes for a directory or a pipe',
  requires('POSIX'),
  async () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'file'), 'x')
    symlinkSync('file', join(directory, 'link'))
    await expect(systemFiles.read(join(directory, 'link'), 10)).rejects.toThrowCode('ELOOP')
    mkdirSync(join(directory, 'sub'))
    expect(await systemFiles.read(join(directory, 'sub'), 10)).toMatchObject({ kind: 'directory', bytes: null })
    execFileSync('mkfifo', [join(directory, 'pipe')])
    expect(await systemFiles.read(join(directory, 'pipe'), 10)).toMatchObject({ kind: 'other', bytes: null })
  },
)

it('systemFiles.hold keeps using a directory after another directory takes its path', requires('Linux'), async () => {
  const directory = tempDir()
  const [home, moved] = [join(directory, 'home'), join(directory, 'moved')]
  expect(await systemFiles.hold?.(home)).toBeNull()
  mkdirSync(join(home, 'w'), { recursive: true })
  const held = await systemFiles.hold?.(join(home, 'w'))
  renameSync(home, moved)
  mkdirSync(join(home, 'w'), { recursive: true })
  writeFileSync(join(held?.path ?? '', 'file'), 'x')
  expect([readdirSync(join(home, 'w')), readdirSync(join(moved, 'w'))]).toEqual([[], ['file']])
  await expect(systemFiles.hold?.(join(moved, 'w', 'file'))).rejects.toThrowCode('ENOTDIR')
})
