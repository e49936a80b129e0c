import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { readSharedDirectories } from '../../../../packages/cli/src/flags/worker/shared-directories.ts'

const given = (...share: readonly string[]) => ({ options: { share }, positionals: [], rest: [] })

describe('--share', () => {
  it('resolves directories to their real paths', requires('symlinks'), () => {
    const home = realpathSync(tempDir())
    mkdirSync(join(home, 'a'))
    symlinkSync('a', join(home, 'link'))
    expect(readSharedDirectories({ options: {}, positionals: [], rest: [] })).toEqual([])
    expect(readSharedDirectories(given(join(home, 'a'), join(home, 'link')))).toEqual([
      join(home, 'a'),
      join(home, 'a'),
    ])
  })

  it('refuses a path that is not a directory, and any path that resolves to /', requires('POSIX'), () => {
    const home = tempDir()
    writeFileSync(join(home, 'file'), '')
    symlinkSync('/', join(home, 'all'))
    for (const path of ['', join(home, 'none'), join(home, 'file'), join(home, 'all'), '/', '/usr/..'])
      expect(() => readSharedDirectories(given(path))).toThrowCode('USAGE')
  })
})
