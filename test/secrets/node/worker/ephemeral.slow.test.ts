import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { dangerouslyWriteSecretsToDisk, type ReceiveOptions, type StartOptions } from '@leastwise/secrets/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { sharedMemory } from '../../../../packages/secrets/src/node/worker/shared-memory.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { failWith, imitate, mockFs } from '../mock-fs.ts'
import { openLinkedPair, startReceiver } from '../support.ts'
import { freshRoot } from '../tmpfs-root.ts'

const SECRET = '"$LEASTWISE_SECRETS_DIR/db"'
const WAIT = 'read -r line'
const NOBODY = 65_534

/** Returns a path in a directory of the machine, which is removed at the end of the test. */
function unusedPathIn(directory: string, suffix = ''): string {
  const path = join(directory, `leastwise-test-${randomUUID()}${suffix}`)
  onTestFinished(() => fs.rmSync(path, { recursive: true, force: true }))
  return path
}

function createDirectory(path: string, mode: number): string {
  fs.mkdirSync(path)
  fs.chmodSync(path, mode)
  return path
}

/** Returns a function that begins a task. Its programs are ephemeral, unless their options say otherwise. */
async function openWorker(options: Partial<ReceiveOptions> = { tmpfs: createDirectory(freshRoot(), 0o755) }) {
  const { identity, grant } = await openLinkedPair()
  const { runs, started, errors } = startReceiver({ identity, ...options })
  return async () => {
    const at = runs.length
    await grant(`task-${at}`)
    const task = await started(at)
    const start = async (script: string, more: StartOptions = {}) =>
      await task.start('sh', ['-c', `exec 2>&1; ${script}`], { ephemeral: true, stdio: 'pipe', ...more })
    const run = async (script: string, more: StartOptions = {}): Promise<string> => {
      const { child, exited } = await start(script, more)
      const [output] = await Promise.all([text(child.stdout!), exited])
      return output.trim()
    }
    /** Runs a script, and keeps its program alive until `end`. */
    const hold = async (script: string) => {
      const { child, exited } = await start(`${script}; echo "$HOME"; ${WAIT}`)
      const home = String(await once(child.stdout!, 'data')).trim()
      const end = async (): Promise<void> => {
        child.stdin?.end('\n')
        await exited
      }
      return { home, end }
    }
    return { task, run, hold, errors }
  }
}

describe('an ephemeral program in a namespace', requires('namespaces'), () => {
  it('shares no temporary file with the machine, another task or the next program', async () => {
    const begin = await openWorker()
    const [writer, reader] = [await begin(), await begin()]
    const copies = ['/tmp', '/var/tmp', '/dev/shm'].map((directory) => unusedPathIn(directory))
    const held = await writer.hold(`tee copy ${copies.join(' ')} <${SECRET} >/dev/null`)
    const readCopies = `cat ${held.home}/copy ${copies.join(' ')} 2>/dev/null`
    expect(held.home).toMatch(/^\/\S+home$/)
    expect([await reader.run(readCopies), await writer.run(readCopies)]).toEqual(['', ''])
    expect(copies.filter((path) => fs.existsSync(path))).toEqual([])
  })

  it('begins in an empty home that its account names, and is the first that the kernel kills', async () => {
    const { run } = await (await openWorker())()
    const script = `[ "$PWD" = "$HOME" ] && getent passwd "$(id -u)" | grep -c ":$HOME:"; ls -A; cat /proc/self/oom_score_adj`
    expect(await run(script)).toBe('1\n1000')
    expect(await run('echo "$HOME"; ls -A', { env: { HOME: '/srv' } })).toBe('/srv')
  })

  it("gets its own directory for the cwd '/tmp'", async () => {
    const { run } = await (await openWorker())()
    fs.writeFileSync(unusedPathIn('/tmp'), '')
    expect(await run('pwd; ls -A', { cwd: '/tmp' })).toBe('/tmp')
  })

  it("has half of the container's memory for all its files", async () => {
    using _limit = vi.spyOn(process, 'constrainedMemory').mockReturnValue(8 * 1024 * 1024)
    const { run } = await (await openWorker())()
    const write = (path: string): string => `head -c 3000000 /dev/zero >${path}`
    expect(await run(`${write('a')} && echo fits; ${write('/tmp/b')}`)).toMatch(/^fits\n.*No space left/)
  })

  it('is refused if the option is no boolean', async () => {
    const { run } = await (await openWorker())()
    await expect(run('true', { ephemeral: 'no' as unknown as boolean })).rejects.toThrow('ephemeral is')
  })
})

describe('options whose class has a member ephemeral', requires('namespaces'), () => {
  async function workingDirectoryWith(member: unknown): Promise<string> {
    const { task } = await (await openWorker())()
    const options = Object.assign(Object.create({ ephemeral: member }) as StartOptions, { stdio: 'pipe' })
    const { child, exited } = await task.start('pwd', [], options)
    const [output] = await Promise.all([text(child.stdout!), exited])
    return output.trim()
  }

  it('start an ephemeral program if it is true', async () => {
    expect(await workingDirectoryWith(true)).toMatch(/^\/\S+home$/)
  })

  it.each([() => true, 'a word'])('start an ordinary program with a warning if it is %s', async (member) => {
    const warnings = collectWarnings('LEASTWISE_UNCHECKED')
    expect(await workingDirectoryWith(member)).toBe('/')
    expect(warnings()).toEqual(['task.start ignores an inherited ephemeral; give true or false'])
  })
})

describe('a program under root', requires('root', 'namespaces'), () => {
  it.each([true, false])('has a group with a name, with ephemeral: %s', async (ephemeral) => {
    const { run } = await (await openWorker())()
    expect(await run('id -un; id -gn', { ephemeral })).toBe('leastwise-task\nleastwise-task')
  })

  it('has a short home, whose files no tool skips as hidden', async () => {
    const { run } = await (await openWorker())()
    const script = `touch a.js; find "$PWD" -type f -not -path '*/.*'; getent passwd "$(id -u)" | cut -d : -f 6`
    expect(await run(script)).toBe('/dev/shm/leastwise-home/a.js\n/dev/shm/leastwise-home')
  })

  it('has the same path of its home as another program, and other files', async () => {
    const begin = await openWorker()
    const [writer, reader] = [await begin(), await begin()]
    const { home } = await writer.hold('touch a')
    expect(await reader.run('echo "$HOME"; ls -A')).toBe(home)
    expect(fs.existsSync(home)).toBe(false)
  })

  it('starts in a home, also if the option tmpfs is a private directory', async () => {
    const { run } = await (await openWorker({ tmpfs: createDirectory(freshRoot(), 0o700) }))()
    expect(await run(`cp ${SECRET} copy && cat ~/copy; echo " $PWD"`)).toBe('one /dev/shm/leastwise-home')
  })

  it('is refused a cwd, a share and a command that its own directories cover', async () => {
    const { task } = await (await openWorker())()
    const directory = createDirectory(unusedPathIn('/var/tmp'), 0o755)
    fs.writeFileSync(join(directory, 'tool'), '', { mode: 0o755 })
    const link = unusedPathIn('/run')
    fs.symlinkSync(directory, link)
    for (const [command, options, what] of [
      ['true', { cwd: directory }, `cwd ${directory}`],
      ['true', { cwd: link }, `cwd ${link}`],
      ['true', { share: ['/tmp'] }, 'share /tmp'],
      [join(directory, 'tool'), {}, 'the command'],
      ['tool', { env: { PATH: `${directory}:/usr/bin` } }, 'the command'],
    ] as const)
      await expect(task.start(command, [], { ...options, ephemeral: true })).rejects.toThrow(`${what} is in /tmp`)
  })

  it('enters a directory of its group', async () => {
    const { run } = await (await openWorker())()
    const cwd = createDirectory(unusedPathIn('/run'), 0o770)
    fs.chownSync(cwd, 0, Number(await run('id -g')))
    expect(await run('touch a && ls', { cwd })).toBe('a')
  })

  it('needs a note of its user only when it is not ephemeral', async () => {
    using noteUser = vi.spyOn(sharedMemory, 'noteUser')
    const { run } = await (await openWorker())()
    await run('true')
    await run('true', { files: {} })
    expect(noteUser).not.toHaveBeenCalled()
    await run('true', { ephemeral: false })
    await run('true', { ephemeral: false })
    expect(noteUser).toHaveBeenCalledOnce()
  })
})

const withoutNamespaces = (): unknown => mockFs('accessSync', /\/unshare$/, failWith('ENOENT'))

describe.each(['namespace', 'uid'])('an ephemeral program at level %s', requires('root', 'namespaces'), (level) => {
  it('passes no private directory through a link that an earlier step has left', async () => {
    if (level === 'uid') withoutNamespaces()
    const { run } = await (await openWorker())()
    const closed = createDirectory(unusedPathIn('/run'), 0o700)
    fs.writeFileSync(join(createDirectory(join(closed, 'app'), 0o755), 'settings'), 'heron', { mode: 0o644 })
    const link = unusedPathIn('/run')
    fs.symlinkSync(join(closed, 'app'), link)
    await expect(run('cat settings', { cwd: link })).rejects.toThrow(`cannot pass ${closed}`)
    expect(await run(`cat ${link}/settings`, { share: [link] })).toContain('Permission denied')

    // A program may change the path between the check and the start.
    mockFs('statSync', closed, () => fs.statSync('/usr'))
    expect(await run('cat settings', { cwd: link })).toBe('')
  })
})

describe('an ephemeral program at level uid', requires('root', 'tmpfs', 'setpriv'), () => {
  async function openContainer() {
    withoutNamespaces()
    return await openWorker()
  }

  it('hides its files from other tasks, and leaves only the targets of its links', async () => {
    const begin = await openContainer()
    const [writer, reader] = [await begin(), await begin()]
    const [copy, open] = [unusedPathIn('/tmp', '*'), createDirectory(unusedPathIn('/tmp'), 0o777)]
    fs.writeFileSync(join(open, 'kept'), '')
    const { home, end } = await writer.hold(
      `mkdir -p a/b; tee a/b/c '${copy}' <${SECRET} >"$TMPDIR/d"; ln -s ${open} link; chmod 0 a/b a; chmod 777 .`,
    )
    expect(await reader.run(`ls ${home}; cat '${copy}'`)).toMatch(/^.*Permission denied\n.*Permission denied$/)
    await end()
    expect([fs.existsSync(dirname(home)), fs.existsSync(copy), fs.readdirSync(open)]).toEqual([false, false, ['kept']])
    expect(writer.errors).toEqual([])
  })

  it('cannot replace a path that root removes', async () => {
    const { run } = await (await openContainer())()
    expect(await run('mv "$HOME" "$HOME.2"; mv "${HOME%/*}" "${HOME%/*}.2"')).toMatch(/^mv: .*\nmv: .*$/)
  })

  it('keeps the files in /tmp of a program that still runs, until that program ends', async () => {
    const { run, hold } = await (await openContainer())()
    const path = unusedPathIn('/tmp')
    const { home, end } = await hold(`touch own ${path}`)
    await run('true')
    expect([fs.existsSync(path), fs.existsSync(join(home, 'own'))]).toEqual([true, true])
    await end()
    expect(fs.existsSync(path)).toBe(false)
  })

  it('keeps the result of a program that was not ephemeral', async () => {
    const { run, hold } = await (await openContainer())()
    const path = unusedPathIn('/tmp')
    const { end } = await hold('true')
    await run(`touch ${path}`, { ephemeral: false })
    await end()
    expect(fs.existsSync(path)).toBe(true)
  })

  it.each([false, true])('keeps a workspace in /tmp, if another program runs: %s', async (isBusy) => {
    const { run, hold } = await (await openContainer())()
    const uid = Number(await run('id -u'))
    const other = isBusy ? await hold('true') : undefined
    const workspace = createDirectory(unusedPathIn('/tmp', '[1]'), 0o700)
    fs.chownSync(workspace, uid, uid)
    await run(`touch '${workspace}/app'`, isBusy ? { cwd: workspace } : {})
    await other?.end()
    expect(fs.readdirSync(workspace)).toEqual(['app'])
  })

  it('keeps a workspace in /tmp beside an entry that root cannot inspect', async () => {
    const { run } = await (await openContainer())()
    const uid = Number(await run('id -u'))
    const workspace = createDirectory(unusedPathIn('/tmp'), 0o700)
    fs.chownSync(workspace, uid, uid)
    const oddEntry = createDirectory(unusedPathIn('/tmp'), 0o700)
    // A long name that is not UTF-8 gives this error.
    mockFs('lstatSync', oddEntry, failWith('ENAMETOOLONG'))
    await run('touch app', { cwd: workspace })
    mockFs('readdirSync', '/tmp', failWith('EMFILE'))
    await expect(run('true', { files: {} })).rejects.toThrow('EMFILE')
    expect(fs.readdirSync(workspace)).toEqual(['app'])
  })

  it.each(['link', 'directory'])('makes root remove nothing through a %s in the place of its holder', async (kind) => {
    const { hold, errors } = await (await openContainer())()
    const { home, end } = await hold('true')
    const holder = dirname(home)
    onTestFinished(() => fs.rmSync(holder, { recursive: true, force: true }))
    // A cleaner of `/tmp` has removed the holder, and another user takes its name.
    fs.rmSync(holder, { recursive: true })
    if (kind === 'link') fs.symlinkSync(tempDir(), holder)
    else fs.chownSync(createDirectory(holder, 0o755), NOBODY, NOBODY)
    fs.mkdirSync(home)
    await end()
    expect([fs.existsSync(home), errors]).toEqual([true, []])
  })

  it('has no home in a directory where other users can rename it', async () => {
    const { run } = await (await openContainer())()
    const withoutStickyBit = (real: () => unknown): unknown => Object.assign(real() as fs.Stats, { mode: 0o40777 })
    mockFs('lstatSync', '/tmp', withoutStickyBit)
    expect(await run('pwd')).toMatch(/^\/dev\/shm\/ephemeral-\w+\/home$/)
    mockFs('mkdtempSync', '/dev/shm/ephemeral-', failWith('EROFS'))
    await expect(run('pwd')).rejects.toMatchObject({
      code: 'ISOLATION_UNAVAILABLE',
      message: expect.stringContaining('(/tmp: other users can rename its entries; /dev/shm: EROFS)') as string,
    })
  })

  it('leaves no directory if it fails to start', async () => {
    const { run } = await (await openContainer())()
    const holders: string[] = []
    mockFs('mkdtempSync', /ephemeral-$/, (real) => holders[holders.push(String(real())) - 1])
    await expect(run('true', { env: { 'a-b': '' } })).rejects.toThrow('the variable "a-b"')
    mockFs('mkdirSync', /ephemeral-\w+\/tmp$/, failWith('ENOSPC'))
    await expect(run('true')).rejects.toThrow('ENOSPC')
    expect(holders.map((path) => fs.existsSync(path))).toEqual([false, false])
  })

  it('has its home in /dev/shm if /tmp is read-only', async () => {
    const { run } = await (await openContainer())()
    mockFs('mkdtempSync', '/tmp/ephemeral-', failWith('EROFS'))
    expect(await run('pwd')).toMatch(/^\/dev\/shm\/ephemeral-\w+\/home$/)
  })
})

describe('an ephemeral program on a Mac', requires('POSIX'), () => {
  async function openMac() {
    imitate('darwin')
    return await (await openWorker({ [dangerouslyWriteSecretsToDisk]: true }))()
  }

  it('has a temporary home, whose removal changes no file with a hard link there', async () => {
    const original = join(tempDir(), 'original')
    fs.writeFileSync(original, 'figures', { mode: 0o400 })
    const { run, errors } = await openMac()
    const home = await run(`ls -A; mkdir a; ln ${original} a/link; chmod 500 a; pwd`)
    expect(home).toMatch(/^\S+\/ephemeral-\w+\/home$/)
    expect([fs.existsSync(dirname(home)), fs.statSync(original).mode & 0o777, errors]).toEqual([false, 0o400, []])
  })

  it('leaves a volume that is mounted on its home, and the host hears of it', requires('mount'), async () => {
    const { hold, errors } = await openMac()
    const { home, end } = await hold('true')
    spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'volume', home])
    try {
      fs.writeFileSync(join(home, 'ledger'), 'figures')
      await end()
      expect(fs.readdirSync(home)).toEqual(['ledger'])
      expect(errors.map(String)).toEqual([expect.stringContaining(`left files in ${dirname(home)}`)])
    } finally {
      spawnSync('umount', [home])
    }
  })
})
