import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { dangerouslyWriteSecretsToDisk, type ReceiveOptions, type StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { failWith, imitate, mockFs } from '../../../../packages/secrets/node/mock-fs.ts'
import { freshRoot } from '../../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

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

/** Returns a function that begins a task. A script without `cwd` and `ephemeral` enters its home first. */
async function openWorker(options: Partial<ReceiveOptions> = { tmpfs: createDirectory(freshRoot(), 0o755) }) {
  const { identity, grant } = await openLinkedPair()
  const { runs, started, errors } = startReceiver({ identity, ...options })
  return async () => {
    const at = runs.length
    await grant(`task-${at}`)
    const task = await started(at)
    const start = async (script: string, more: StartOptions = {}) => {
      const enterHome = 'cwd' in more || 'ephemeral' in more ? '' : 'cd;'
      return await task.start('sh', ['-c', `exec 2>&1; ${enterHome} ${script}`], { stdio: 'pipe', ...more })
    }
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

describe('a program in a namespace', requires('namespaces'), () => {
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

  it('has an empty home that its account names', async () => {
    const { run } = await (await openWorker())()
    expect(await run('getent passwd "$(id -u)" | grep -c ":$HOME:"; ls -A')).toBe('1')
    expect(await run('echo "$HOME"; ls -A', { ephemeral: true, env: { HOME: '/srv' } })).toBe('/srv')
  })

  it.each([
    ['-900', '-400'],
    ['0', '500'],
    ['700', '1000'],
  ])('asks for the OOM score of its worker plus 500: %s gives %s', async (ofWorker, expected) => {
    const { task } = await (await openWorker())()
    mockFs('readFileSync', '/proc/self/oom_score_adj', () => `${ofWorker}\n`)
    const { child } = await task.start('true')
    expect(child.spawnargs.slice(-3)).toEqual([expected, '/', 'true'])
  })

  it.each(['/tmp', '/var/tmp'])("gets the machine's %s with the option share, and keeps the others", async (shared) => {
    const { run } = await (await openWorker())()
    const paths = ['/tmp', '/var/tmp', '/dev/shm'].map((directory) => unusedPathIn(directory))
    expect(await run(`touch ${paths.join(' ')}`, { share: [shared] })).toBe('')
    expect(paths.filter((path) => fs.existsSync(path)).map(dirname)).toEqual([shared])
  })

  it('reaches a socket, a cwd and a command in a shared /tmp', async () => {
    const { task } = await (await openWorker())()
    const cwd = createDirectory(unusedPathIn('/tmp'), 0o755)
    await using server = createServer().listen({ path: join(cwd, 'socket'), writableAll: true })
    await once(server, 'listening')
    fs.writeFileSync(join(cwd, 'tool'), '#!/bin/sh\n[ -S socket ] && [ -w socket ]', { mode: 0o755 })
    const { exited } = await task.start(join(cwd, 'tool'), [], { cwd, share: ['/tmp'] })
    expect(await exited).toEqual({ code: 0, signal: null })
  })

  it('copies and lists its secrets as those of an ordinary directory', async () => {
    const { run } = await (await openWorker())()
    const script = 'cp -r "$LEASTWISE_SECRETS_DIR" copy; cat copy/db; find "$LEASTWISE_SECRETS_DIR" -type f | wc -l'
    expect(await run(script)).toBe('one1')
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
    await expect(run('true', { ephemeral: 'no' as unknown as boolean })).rejects.toThrow('task.start: ephemeral')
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

  it.each([() => true, 'a word'])('are refused if it is %s', async (member) => {
    await expect(workingDirectoryWith(member)).rejects.toThrow('task.start: ephemeral')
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
      ['true', { share: [directory] }, `share ${directory}`],
      ['true', { cwd: directory, share: ['/tmp'] }, `cwd ${directory}`],
      [join(directory, 'tool'), {}, 'the command'],
      ['tool', { env: { PATH: `${directory}:/usr/bin` } }, 'the command'],
    ] as const)
      await expect(task.start(command, [], options)).rejects.toThrow(
        `${what} is in /var/tmp, and each program has its own /var/tmp; add '/var/tmp' to share`,
      )
    await expect(task.start('true', [], { share: ['/dev/shm'] })).rejects.toThrow('its own /dev/shm; choose another')
  })

  it("does not get the machine's /tmp through a link that an earlier step has left", async () => {
    const { run } = await (await openWorker())()
    const link = unusedPathIn('/run')
    fs.symlinkSync('/tmp', link)
    await expect(run('true', { share: [link] })).rejects.toThrow(`share ${link} is in /tmp`)
  })

  it('enters a directory of its group', async () => {
    const { run } = await (await openWorker())()
    const cwd = createDirectory(unusedPathIn('/run'), 0o770)
    fs.chownSync(cwd, 0, Number(await run('id -g')))
    expect(await run('touch a && ls', { cwd })).toBe('a')
  })
})

const withoutNamespaces = (): unknown => mockFs('accessSync', /\/unshare$/, failWith('ENOENT'))

describe.each(['namespace', 'uid'])('a program at level %s', requires('root', 'namespaces'), (level) => {
  it('starts in / above the OOM score of its worker, or with ephemeral in its home at the highest score', async () => {
    if (level === 'uid') withoutNamespaces()
    const { run } = await (await openWorker())()
    const score = Math.min(1000, Number(fs.readFileSync('/proc/self/oom_score_adj', 'utf8')) + 500)
    const script = 'pwd; cat /proc/self/oom_score_adj'
    expect(await run(script, { ephemeral: false })).toBe(`/\n${score}`)
    expect(await run(script, { ephemeral: true })).toMatch(/^\/\S+home\n1000$/)
  })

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

describe('a program at level uid', requires('root', 'tmpfs', 'setpriv'), () => {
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

  it('leaves no file whose name is not UTF-8', async () => {
    const { run } = await (await openContainer())()
    const prefix = unusedPathIn('/tmp')
    expect(await run(`touch "${prefix}$(printf '\\377')"`)).toBe('')
    expect(fs.readdirSync('/tmp').filter((name) => `/tmp/${name}`.startsWith(prefix))).toEqual([])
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

  it('keeps the umask, and its result, only in the directory that it shares', async () => {
    const { run, hold } = await (await openContainer())()
    const paths = ['/tmp', '/var/tmp', '/dev/shm'].map((directory) => unusedPathIn(directory))
    const { end } = await hold('true')
    const output = await run(`touch ${paths.join(' ')}; umask; echo "$TMPDIR"`, { share: ['/tmp'] })
    expect(output).toBe(spawnSync('sh', ['-c', 'umask'], { encoding: 'utf8' }).stdout.trim())
    await end()
    expect(paths.filter((path) => fs.existsSync(path)).map(dirname)).toEqual(['/tmp'])
  })

  it('leaves nothing in /dev/shm when it is killed', async () => {
    const { task } = await (await openContainer())()
    const path = unusedPathIn('/dev/shm')
    const program = await task.start('sh', ['-c', `touch ${path}; echo; ${WAIT}`], { stdio: 'pipe' })
    await once(program.child.stdout!, 'data')
    expect(fs.existsSync(path)).toBe(true)
    program.signal('SIGKILL')
    await program.exited
    expect(fs.existsSync(path)).toBe(false)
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
    // The FUSE mount of another user gives this error.
    mockFs('lstatSync', oddEntry, failWith('EACCES'))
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
    expect(await run('echo "$HOME $TMPDIR"; umask')).toBe('/ \n0077')
    await expect(run('pwd', { ephemeral: true })).rejects.toMatchObject({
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
    await expect(run('true', { ephemeral: true })).rejects.toThrow('ENOSPC')
    expect(holders.map((path) => fs.existsSync(path))).toEqual([false, false])
  })

  it('has its home in /dev/shm if /tmp is read-only', async () => {
    const { run } = await (await openContainer())()
    mockFs('mkdtempSync', '/tmp/ephemeral-', failWith('EROFS'))
    expect(await run('pwd')).toMatch(/^\/dev\/shm\/ephemeral-\w+\/home$/)
  })
})

describe('a program on a Mac', requires('POSIX'), () => {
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
