import { existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import {
  listWorkerFilesToHide,
  warnOfReplaceableWorkerFiles,
  warnOfSharedWorkerFiles,
} from '../../packages/runner/src/programs/worker-files.ts'

/** A home directory with a token, and the link `link` to that directory. */
function createHome() {
  const root = realpathSync(tempDir())
  const [home, link] = [join(root, 'home'), join(root, 'link')]
  mkdirSync(home)
  symlinkSync(home, link)
  writeFileSync(join(home, 'token'), '')
  vi.stubEnv('HOME', link)
  for (const name of ['XDG_CACHE_HOME', 'NODE_COMPILE_CACHE', 'NODE_DISABLE_COMPILE_CACHE']) vi.stubEnv(name, undefined)
  const emit = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => {
    vi.unstubAllEnvs()
    emit.mockRestore()
  })
  const warnings = (): string[] => emit.mock.calls.map(([text]) => String(text).replace(/;.*/, ''))
  return { root, home, link, cache: join(home, '.cache/leastwise'), token: join(home, 'token'), warnings }
}

describe('the files of a worker in a shared directory', requires('POSIX'), () => {
  it('are hidden at their real places, and a missing cache is created', () => {
    const { link, cache, token } = createHome()
    expect(listWorkerFilesToHide([join(link, 'token'), join(link, 'none')], [link], [])).toEqual([cache, token])
    expect(existsSync(cache)).toBe(true)
  })

  it('are left alone outside of the shared directories, and inside a hidden one', () => {
    const { home, cache, token } = createHome()
    expect(listWorkerFilesToHide([token], [`${home}-2`, '/'], [])).toEqual([])
    expect(listWorkerFilesToHide([token], [home], [home])).toEqual([])
    expect(listWorkerFilesToHide([], [cache], [])).toEqual([])
    expect(existsSync(cache)).toBe(false)
  })

  it('include credentials below /usr, which each task sees without a share', requires('Linux'), () => {
    const { home, token } = createHome()
    // A test cannot write there, so a path that each system has stands for the token.
    const inUsr = '/usr/share'
    symlinkSync(inUsr, join(home, 'linked'))
    for (const path of [inUsr, join(home, 'linked')])
      expect(listWorkerFilesToHide([path, token, '/usr/no-token'], ['/'], [])).toEqual([inUsr])
    expect(listWorkerFilesToHide([inUsr], ['/'], [inUsr])).toEqual([])
  })

  it('include the cache below XDG_CACHE_HOME, and a loop of links is skipped', () => {
    const { home } = createHome()
    symlinkSync('.cache', join(home, '.cache'))
    vi.stubEnv('XDG_CACHE_HOME', join(home, 'xdg'))
    expect(listWorkerFilesToHide([], [home], [])).toEqual([join(home, 'xdg/leastwise')])
  })

  it('cause a warning if they stay visible, or if a task can replace a link to them', () => {
    const { root, home, link, token, warnings } = createHome()
    warnOfSharedWorkerFiles([home], [token], [join(root, 'root.json')])
    expect(warnings()).toEqual([])
    symlinkSync(join(root, 'data'), join(home, 'data'))
    warnOfSharedWorkerFiles([home], [join(link, 'data')], [join(link, 'root.json')])
    expect(warnings()).toEqual([
      `tasks can use or change ${home}/root.json, a file of this worker`,
      `tasks can replace the link ${home}/data, which this worker follows`,
    ])
  })

  it('include all of NODE_COMPILE_CACHE, unless that directory has other files', () => {
    const { home, cache } = createHome()
    const ofNode = join(home, 'compiled')
    mkdirSync(join(ofNode, 'v24.0.0-x64'), { recursive: true })
    vi.stubEnv('NODE_COMPILE_CACHE', ofNode)
    expect(listWorkerFilesToHide([], [home], [])).toEqual([cache, ofNode])
    writeFileSync(join(ofNode, 'notes'), '')
    expect(listWorkerFilesToHide([], [home], [])).toEqual([cache])
  })

  it('cause a warning if a mount hides them only until they are replaced', () => {
    const { root, home, cache, token, warnings } = createHome()
    vi.stubEnv('XDG_CACHE_HOME', root)
    warnOfReplaceableWorkerFiles([home], [join(root, 'token')])
    vi.stubEnv('XDG_CACHE_HOME', '')
    vi.stubEnv('NODE_COMPILE_CACHE', join(home, 'compiled'))
    vi.stubEnv('NODE_DISABLE_COMPILE_CACHE', '1')
    warnOfReplaceableWorkerFiles([home], [])
    expect(warnings()).toEqual([])
    vi.stubEnv('NODE_DISABLE_COMPILE_CACHE', undefined)
    warnOfReplaceableWorkerFiles([home], [token])
    expect(warnings()).toEqual([
      `tasks can read ${token} if it is replaced while they run`,
      `this worker runs compiled code from ${home}/compiled, which tasks may have written`,
      `tasks can write code for later leastwise commands into ${cache} if it is deleted while they run`,
    ])
  })

  it("cause a warning if they are the worker's own code", () => {
    const { home, link, warnings } = createHome()
    writeFileSync(join(home, 'main.js'), '')
    const { argv } = process
    onTestFinished(() => void (process.argv = argv))
    process.argv = [process.execPath, join(link, 'main.js')]
    warnOfSharedWorkerFiles([home], [], [])
    expect(warnings()).toEqual([`tasks can change the code of this worker, such as ${home}/main.js`])
  })
})
