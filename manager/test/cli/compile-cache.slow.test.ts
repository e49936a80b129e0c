import { execFile } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync, symlinkSync } from 'node:fs'
import Module from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { openManager } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

const CLUSTER = join(import.meta.dirname, '../../packages/cluster')
const COMMAND = join(CLUSTER, 'src/leastwise.js')
const OTHER_USER = 65534

const node = async (args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> =>
  (await promisify(execFile)(process.execPath, args, { env, cwd: tempDir() })).stdout

const contentsOf = (directory: string): string[] => readdirSync(directory, { recursive: true, encoding: 'utf8' })

/** A home directory with an empty cache that the command would use. */
function createHome(): string {
  const home = join(tempDir(), 'home')
  mkdirSync(join(home, '.cache/leastwise'), { recursive: true, mode: 0o700 })
  return home
}

async function expectNoCache(home: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  const before = contentsOf(home)
  expect(await node([COMMAND, 'version'], { HOME: home, ...env })).toMatch(/^\d+\.\d+\.\d+\n$/)
  expect(contentsOf(home)).toEqual(before)
}

describe.skipIf(!('enableCompileCache' in Module))("the command's compile cache", { timeout: 60_000 }, () => {
  it.each([
    ['HOME', '.cache/leastwise'],
    ['XDG_CACHE_HOME', 'leastwise'],
  ])('lies in a private directory below %s', async (name, path) => {
    const home = tempDir()
    await node([COMMAND, 'version'], { [name]: home })
    expect(statSync(join(home, path)).mode & 0o777).toBe(0o700)
    expect(contentsOf(join(home, path)).length).toBeGreaterThan(2)
  })

  it.each([
    ['the group can write to it', '.cache/leastwise', 0o770],
    ['others can enter it', '.cache/leastwise', 0o711],
    ['others can write to its parent', '.cache', 0o757],
    ['the group can write to the home directory', '.', 0o775],
  ])('is not used if %s', async (_title, path, mode) => {
    const home = createHome()
    chmodSync(join(home, path), mode)
    await expectNoCache(home)
  })

  it.each(['.cache/leastwise', '.cache', '.'])(
    'is not used if another user owns %s in the home directory',
    requires('root'),
    async (path) => {
      const home = createHome()
      chownSync(join(home, path), OTHER_USER, OTHER_USER)
      await expectNoCache(home)
    },
  )

  it('is not used if a link leads to a directory that others can replace', async () => {
    const home = tempDir()
    mkdirSync(join(home, 'open/cache/leastwise'), { recursive: true, mode: 0o700 })
    chmodSync(join(home, 'open'), 0o777)
    symlinkSync(join(home, 'open/cache'), join(home, '.cache'))
    await expectNoCache(home)
  })

  it('is not used with NODE_DISABLE_COMPILE_CACHE, and a missing home directory is not created', async () => {
    await expectNoCache(createHome(), { NODE_DISABLE_COMPILE_CACHE: '1' })
    const parent = tempDir()
    await expectNoCache(parent, { HOME: join(parent, 'none') })
  })

  it('leaves no files on a full disk', requires('mount'), async () => {
    const script = `mount -t tmpfs -o size=4k,mode=700 none "$HOME" && echo > "$HOME/all" && "$@" && find "$HOME/.cache" -type f`
    const args = ['--mount', 'sh', '-c', script, 'sh', process.execPath, COMMAND, 'version']
    const { stdout } = await promisify(execFile)('unshare', args, {
      env: { HOME: tempDir(), PATH: process.env['PATH'] },
    })
    expect(stdout).toMatch(/^\d+\.\d+\.\d+\n$/)
  })

  it('is not switched on by the library', async () => {
    const script = `
      import { getCompileCacheDir } from 'node:module'
      const { openManager } = await import(${JSON.stringify(join(CLUSTER, '../../../dist/cluster/index.js'))})
      await (await openManager({ directory: 'manager', listen: '127.0.0.1:0' })).close()
      console.log(getCompileCacheDir())`
    expect(await node(['--input-type=module', '--eval', script], { HOME: createHome() })).toBe('undefined\n')
  })

  it('does not reach a program that the command starts', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const home = createHome()
    const seen = '`${module.constructor.getCompileCacheDir()} ${JSON.stringify(process.env).includes(".cache")}`'
    const run = ['run', '--data', 'node', '--join', manager.address, '--token', token, '--']
    expect(await node([COMMAND, ...run, process.execPath, '--print', seen], { HOME: home })).toBe('undefined false\n')
    expect(contentsOf(join(home, '.cache/leastwise')).length).toBeGreaterThan(2)
  })
})
