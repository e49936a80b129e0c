import { chmodSync, existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { generateUnlockKey, openCa } from 'leastwise/identity/node'
import type { StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { isOpenToOthers } from '../../../../blocks/worker/src/isolation/exposed-files.ts'
import { NO_ISOLATION_CAPABILITIES } from '../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { locateRequest, readRequest } from '../../../../blocks/worker/src/tasks/programs/program-request.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { LOGS, STATES } from './stored-states.ts'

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
