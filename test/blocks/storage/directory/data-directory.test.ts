import { chmodSync, mkdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { prepareDataDirectory } from '@leastwise/storage/directory/data-directory.ts'
import { tightenPermissions } from '@leastwise/storage/directory/tighten.ts'
import { IdentityError } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const OTHER_USER = 54_321
const modeOf = (path: string): number => statSync(path).mode & 0o777
const prepare = (path: string) => () => prepareDataDirectory(path, 'block', IdentityError)

/** Only root could really give a file away. */
function pretendOtherOwner(
  isForeign: (path: unknown) => boolean,
  calls: readonly ('fstatSync' | 'lstatSync' | 'statSync')[] = ['lstatSync'],
): void {
  for (const call of calls)
    fakeFs(call, (path, real) => (isForeign(path) ? Object.assign(real() as object, { uid: OTHER_USER }) : real()))
}

function directoryWithState(mode: number): { directory: string; file: string } {
  const directory = tempDir()
  const file = join(directory, 'ca.state')
  writeFileSync(file, '', { mode: 0o600 })
  chmodSync(directory, mode)
  return { directory, file }
}

describe('a data directory is refused', () => {
  it('if it is a file', () => expect(prepare(directoryWithState(0o700).file)).toThrow('is not a directory'))

  it('if all users could have changed its only file', requires('POSIX'), () => {
    expect(prepare(directoryWithState(0o777).directory)).toThrowCode('DATA_DIRECTORY_OPEN')
  })

  it('if it belongs to another user', requires('POSIX'), () => {
    const directory = tempDir()
    pretendOtherOwner((path) => path === directory, ['statSync'])
    expect(prepare(directory)).toThrowCode('DATA_DIRECTORY_FOREIGN')
  })

  it('if a symbolic link of another user leads to it', requires('POSIX'), () => {
    const [link, target] = [join(tempDir(), 'link'), join(tempDir(), 'data')]
    mkdirSync(target, { mode: 0o700 })
    symlinkSync(target, link)
    pretendOtherOwner((path) => path === link)
    expect(prepare(link)).toThrowCode('DATA_DIRECTORY_FOREIGN')
  })

  it('and keeps its mode if a member of its group has planted a state file', requires('POSIX'), () => {
    const { directory, file } = directoryWithState(0o770)
    pretendOtherOwner((path) => path === file)
    expect(prepare(directory)).toThrowCode('DATA_DIRECTORY_FOREIGN')
    expect(modeOf(directory)).toBe(0o770)
  })

  it('if a member of its group replaces a state file just before the mode is tightened', requires('POSIX'), () => {
    const { directory, file } = directoryWithState(0o770)
    pretendOtherOwner((path) => path === file && modeOf(directory) === 0o700)
    expect(prepare(directory)).toThrowCode('DATA_DIRECTORY_FOREIGN')
  })
})

describe('tightenPermissions keeps the mode of', requires('POSIX'), () => {
  it('a file of another user', () => {
    const { file } = directoryWithState(0o700)
    chmodSync(file, 0o660)
    pretendOtherOwner(() => true, ['lstatSync', 'fstatSync'])
    tightenPermissions(file)
    expect(modeOf(file)).toBe(0o660)
  })

  it('a directory that its group cannot use', () => {
    const { directory } = directoryWithState(0o701)
    tightenPermissions(directory)
    expect(modeOf(directory)).toBe(0o701)
  })
})
