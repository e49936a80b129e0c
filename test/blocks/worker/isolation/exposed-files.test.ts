import { chmodSync, existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { generateUnlockKey, openCa } from 'leastwise/identity/node'
import { openJournal, openRaftStorage } from 'leastwise/raftlog/node'
import type { StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { isOpenToOthers, keepNewBlocksOut } from '../../../../blocks/worker/src/isolation/exposed-files.ts'
import { NO_ISOLATION_CAPABILITIES } from '../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { locateRequest, readRequest } from '../../../../blocks/worker/src/tasks/program-request.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const openCounter = async (directory: string) => await openJournal({ directory, initial: 0, evolve: (sum) => sum + 1 })

const LOGS = [
  ['a journal', openCounter],
  ['a Raft storage', async (directory: string) => await openRaftStorage({ directory })],
] as const
const STATES = [...LOGS, ['a CA', async (directory: string) => await openCa({ directory })]] as const

it('a readable file in a private directory is not open to other users', () => {
  const path = join(tempDir(), 'file')
  writeFileSync(path, '')
  chmodSync(path, 0o644)
  expect(isOpenToOthers(path)).toBe(false)
})

describe('the open blocks that a program without root could read', requires('POSIX'), () => {
  async function openApplication() {
    const app = realpathSync(tempDir())
    const data = join(app, 'data')
    const ca = await openCa({ directory: data, unlockKey: generateUnlockKey() })
    onTestFinished(ca.close)
    const capabilities = { ...NO_ISOLATION_CAPABILITIES, levels: ['namespace'] } as const
    const listHidden = (options: StartOptions) => locateRequest(readRequest('sh', [], options), capabilities).hide
    return { app, data, ca, listHidden }
  }

  it('are hidden below cwd and share, also behind a link, until they close', async () => {
    const { app, data, ca, listHidden } = await openApplication()
    const link = join(tempDir(), 'link')
    symlinkSync(app, link)
    expect([{ cwd: app }, { share: [app] }, { share: [link] }, {}].map(listHidden)).toEqual([
      [data],
      [data],
      [data],
      [],
    ])
    await ca.close()
    expect(listHidden({ cwd: app })).toEqual([])
  })

  it.each(LOGS)('include %s, until it closes', async (_, open) => {
    const { app, data, listHidden } = await openApplication()
    const directory = join(app, 'jobs')
    const log = await open(directory)
    onTestFinished(log.close)
    expect(listHidden({ cwd: app })).toEqual([data, directory])
    await log.close()
    expect(listHidden({ cwd: app })).toEqual([data])
  })

  it.each(STATES)('include %s that is still opening, and none that has failed to open', async (_, open) => {
    const { app, data, listHidden } = await openApplication()
    const directory = join(app, 'jobs')
    const opening = open(directory)
    while (!existsSync(directory)) await setImmediate()
    expect(listHidden({ cwd: app })).toEqual([data, directory])
    const state = await opening
    await expect(open(directory)).rejects.toThrow('another process')
    await state.close()
    expect(listHidden({ cwd: app })).toEqual([data])
  })

  it('stay visible if an option names their directory', async () => {
    const { app, data, listHidden } = await openApplication()
    expect([{ cwd: data }, { cwd: app, share: [data] }].map(listHidden)).toEqual([[], []])
  })

  it('hide their files and sockets, but not a directory among them that an option names', async () => {
    const { app, data, listHidden } = await openApplication()
    const results = join(data, 'results')
    mkdirSync(results)
    expect(listHidden({ cwd: app, share: [results] })).toEqual([join(data, 'ca.sock'), join(data, 'ca.state')])
  })
})

describe.each(STATES)('%s beside a running program without root', requires('POSIX'), (_, open) => {
  const openAndClose = async (directory: string) => await (await open(directory)).close()

  function startProgram(paths: Partial<Parameters<typeof keepNewBlocksOut>[0]>) {
    const end = keepNewBlocksOut({ cwd: '/', share: [], hide: [], ...paths })
    onTestFinished(end)
    return end
  }

  it("is not created in the program's view, also behind a link or in an empty directory", async () => {
    const [app, link] = [realpathSync(tempDir()), join(tempDir(), 'link')]
    symlinkSync(app, link)
    mkdirSync(join(app, 'empty'))
    const [endFirst, endSecond] = [startProgram({ cwd: app }), startProgram({ share: [app] })]
    for (const directory of [join(app, 'data/new'), join(link, 'data'), join(app, 'empty')])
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
    const [hidden, cwd] = [join(app, 'hidden'), join(app, 'cwd')]
    for (const directory of [hidden, cwd]) mkdirSync(directory)
    await using _backedUp = await openCounter(backedUp)
    startProgram({ cwd, share: [app, backedUp], hide: [hidden] })
    for (const directory of [tempDir(), join(hidden, 'new'), cwd, join(backedUp, 'new')]) await openAndClose(directory)
    expect(warnings()).toEqual([])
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
