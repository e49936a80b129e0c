import {
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  realpathSync,
  renameSync,
  rmdirSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { keepNewBlocksOut } from '../../../../blocks/worker/src/isolation/visible-directories.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { openCounter, STATES } from './stored-states.ts'

describe.each(STATES)('%s beside a running program without root', requires('POSIX'), (_, open) => {
  const openAndClose = async (directory: string) => await (await open(directory)).close()

  function startProgram(paths: Partial<Parameters<typeof keepNewBlocksOut>[0]>) {
    const end = keepNewBlocksOut({ cwd: '/', share: [], hide: [], ...paths })
    onTestFinished(end)
    return end
  }

  it("is not created in the program's view, also behind a link or beside other files", async () => {
    const [app, link] = [realpathSync(tempDir()), join(tempDir(), 'link')]
    symlinkSync(app, link)
    mkdirSync(join(app, 'used/log'), { recursive: true })
    for (const name of ['ca.key', 'tokens.state']) writeFileSync(join(app, 'used', name), '')
    const [endFirst, endSecond] = [startProgram({ cwd: app }), startProgram({ share: [app] })]
    for (const directory of [join(app, 'data/new'), join(link, 'data'), join(app, 'used'), app])
      await expect(open(directory)).rejects.toMatchObject({ code: 'DATA_DIRECTORY_OPEN' })
    expect(existsSync(join(app, 'data'))).toBe(false)
    endFirst()
    await expect(open(join(app, 'data'))).rejects.toThrow('a running program')
    endSecond()
    await openAndClose(join(app, 'data'))
  })

  it('is created outside that view, below a hidden directory, and where the options ask for it', async () => {
    const warnings = collectWarnings('LEASTWISE_SHARE')
    const [app, backedUp] = [realpathSync(tempDir()), realpathSync(tempDir())]
    const [hidden, hiddenAbove, shared] = [join(app, 'hidden'), join(app, 'above'), join(app, 'shared')]
    for (const directory of [hidden, hiddenAbove, shared]) mkdirSync(directory)
    await using _backedUp = await openCounter(backedUp)
    startProgram({ cwd: app, share: [shared, backedUp], hide: [hidden, hiddenAbove] })
    for (const directory of [tempDir(), hidden, join(hiddenAbove, 'new'), shared, join(backedUp, 'new')])
      await openAndClose(directory)
    expect(warnings()).toEqual([])
  })

  it('is not created in a directory that has replaced a hidden one', async () => {
    const app = realpathSync(tempDir())
    const directory = join(app, 'data')
    mkdirSync(directory)
    startProgram({ cwd: app, hide: [directory] })
    rmdirSync(directory)
    mkdirSync(directory)
    await expect(open(directory)).rejects.toThrow('a running program')
  })

  it('is kept out of the directory that the program has, whatever its path leads to now', async () => {
    const app = realpathSync(tempDir())
    const cwd = join(app, 'current')
    mkdirSync(cwd)
    startProgram({ cwd })
    renameSync(cwd, join(app, 'former'))
    mkdirSync(cwd)
    await expect(open(join(app, 'former/data'))).rejects.toThrow('a running program')
    await openAndClose(join(cwd, 'data'))
  })

  it("is created in the machine's /var/tmp, unless the program shares that directory", async () => {
    using parent = mkdtempDisposableSync('/var/tmp/leastwise-test-')
    startProgram({ cwd: '/var/tmp' })
    await openAndClose(join(parent.path, 'first'))
    startProgram({ share: ['/var/tmp'] })
    await expect(open(join(parent.path, 'second'))).rejects.toThrow('a running program')
  })

  it('is not created below /usr, which each program reads', async () => {
    startProgram({})
    await expect(open('/usr/bin/env/data')).rejects.toThrow('a running program')
  })

  it('opens in that view with a warning, if it is stored there', async () => {
    const [warnings, app] = [collectWarnings('LEASTWISE_SHARE'), realpathSync(tempDir())]
    const directory = join(app, 'data')
    await openAndClose(directory)
    startProgram({ cwd: app })
    await openAndClose(directory)
    await openAndClose(directory)
    expect(warnings()).toEqual([expect.stringContaining(`can read and change the files in ${directory};`)])
  })
})
