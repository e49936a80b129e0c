import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type LeakExitCode, runLeakCommand } from '../../../../blocks/commands/src/scan-leaks/leak-command.ts'
import { scanObjects } from '../../../../blocks/commands/src/scan-leaks/leak-git.ts'
import { listStaged } from '../../../../blocks/commands/src/scan-leaks/leak-staged.ts'
import { MARKED_KEY, MARKED_TOKEN, MARKS } from '../../../packages/tokens/leak-support.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const BIN = resolve(import.meta.dirname, '../../../../blocks/commands/bin/scan-leaks.js')
const BUILT = new URL('../../../../dist/commands/scan-leaks.js', import.meta.url).href
const isRoot = process.getuid?.() === 0
const HINT = '(trust digest 5891b5b5…)'
const signal = new AbortController().signal
/** The same as `printf %s TOKEN | sha256sum | cut -c 1-32`. */
const fingerprintOf = (secret: string): string => createHash('sha256').update(secret).digest('hex').slice(0, 32)

interface Ran {
  readonly status: number | null
  readonly out: string
  readonly err: string
}

/** An environment without git configuration, and without the variables of a hook that runs these tests. */
const PLAIN_ENV: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_'))),
  GIT_CONFIG_GLOBAL: '/dev/null',
  GIT_CONFIG_NOSYSTEM: '1',
  GIT_CEILING_DIRECTORIES: tmpdir(),
}

/** Runs the command as a process, and checks that it prints no part of a marked secret. */
function run(cwd: string, args: readonly string[], options: { readonly env?: NodeJS.ProcessEnv } = {}): Ran {
  const done = spawnSync(process.execPath, [BIN, ...args], { cwd, encoding: 'utf8', env: PLAIN_ENV, ...options })
  expect(MARKS.filter((mark) => `${done.stdout}${done.stderr}`.includes(mark))).toEqual([])
  return { status: done.status, out: done.stdout, err: done.stderr }
}

function git(cwd: string, ...args: readonly string[]): Ran {
  const who = ['-c', 'user.name=x', '-c', 'user.email=x@example.org', '-c', 'commit.gpgsign=false']
  const done = spawnSync('git', [...who, ...args], { cwd, encoding: 'utf8', env: PLAIN_ENV })
  return { status: done.status, out: done.stdout, err: done.stderr }
}

function repository(): string {
  const dir = tempDir()
  expect(git(dir, 'init', '--quiet').status).toBe(0)
  return dir
}

async function inProcess(args: readonly string[]): Promise<{ code: LeakExitCode; out: string; err: string }> {
  let [out, err] = ['', '']
  const output = {
    out: (text: string) => {
      out += text
    },
    err: (text: string) => {
      err += text
    },
  }
  return { code: await runLeakCommand(args, output, { signal }), out, err }
}

describe('leastwise-scan-leaks', () => {
  it('prints nothing and exits with 0 if there is no leak', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'file'), 'SWMTKN-1-placeholder')
    expect(run(dir, ['.'])).toEqual({ status: 0, out: '', err: '' })
  })

  it('prints the location and the kind of each leak, and exits with 1', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'a b.txt'), `\n  "${MARKED_TOKEN}"\n${MARKED_KEY}`)
    expect(run(dir, ['a b.txt'])).toEqual({
      status: 1,
      out: `a b.txt:2:4: join-token ${HINT}\na b.txt:3:1: unlock-key\n`,
      err: 'leastwise-scan-leaks: 2 found; take them out, and rotate each that others may have seen\n',
    })
  })

  it('prints one JSON object per line with --json', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'file'), `${MARKED_TOKEN}\n${MARKED_KEY}`)
    const { status, out } = run(dir, ['--json', 'file', 'absent'])
    expect(status).toBe(1)
    const place = { type: 'leak', path: 'file', place: 'content' }
    expect(
      out
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as unknown),
    ).toEqual([
      {
        ...place,
        fingerprint: fingerprintOf(MARKED_TOKEN),
        kind: 'join-token',
        line: 1,
        column: 1,
        offset: 0,
        length: 85,
        digestPrefix: '5891b5b5',
      },
      {
        ...place,
        fingerprint: fingerprintOf(MARKED_KEY),
        kind: 'unlock-key',
        line: 2,
        column: 1,
        offset: 86,
        length: 52,
        digestPrefix: null,
      },
      { type: 'unread', path: 'absent', reason: 'absent' },
    ])
  })

  it('exits with 2 if a path is unreadable and no leak was found, and with 1 if a leak was found', async () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'file'), MARKED_KEY)
    symlinkSync('file', join(dir, 'link'))
    const absent = join(dir, 'absent')
    expect(await inProcess([absent])).toEqual({
      code: 2,
      out: '',
      err: `leastwise-scan-leaks: ${absent}: is not there\n`,
    })
    expect((await inProcess([join(dir, 'link')])).code).toBe(2)
    expect((await inProcess([absent, dir])).code).toBe(1)
  })

  it('exits with 2 for a file that its user may not read', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'file'), MARKED_KEY)
    chmodSync(join(dir, 'file'), 0)
    chmodSync(dir, 0o755)
    // Root can read every file, so the process changes its user. It loads the command first, because the new user may
    // have no access to the repository.
    const asOrdinaryUser = `
      const { runLeakCommand } = await import(${JSON.stringify(BUILT)})
      process.setuid(65534)
      const output = { out: (text) => process.stdout.write(text), err: (text) => process.stderr.write(text) }
      process.exitCode = await runLeakCommand(['file'], output, { signal: new AbortController().signal })`
    const args = isRoot ? ['--input-type=module', '--eval', asOrdinaryUser] : [BIN, 'file']
    const { status, stderr: err } = spawnSync(process.execPath, args, { cwd: dir, encoding: 'utf8', env: PLAIN_ENV })
    expect({ status, err }).toEqual({
      status: 2,
      err: 'leastwise-scan-leaks: file: cannot be read: give this user access\n',
    })
  })

  it.each([
    ['no arguments', []],
    ['an unknown option', ['--what', 'x']],
    ['an option that is a token', [`--token=${MARKED_TOKEN}`]],
    ['a value for a flag', [`--json=${MARKED_TOKEN}`, 'x']],
    ['only --json', ['--json']],
  ])('exits with 2 for %s, and does not echo the arguments', async (_what, args) => {
    const { code, out, err } = await inProcess(args)
    expect({ code, out }).toEqual({ code: 2, out: '' })
    expect(err).toMatch(/see --help\n$/)
    expect(MARKS.filter((mark) => err.includes(mark))).toEqual([])
  })

  it('prints its usage with --help', async () => {
    const { code, out } = await inProcess(['--help'])
    expect(code).toBe(0)
    for (const word of ['PATH...', '--staged', '--json', 'Exit code']) expect(out).toContain(word)
  })

  it('redacts secrets in paths, and escapes line breaks and terminal control characters', () => {
    const dir = tempDir()
    mkdirSync(join(dir, MARKED_TOKEN))
    writeFileSync(join(dir, MARKED_TOKEN, 'x'), MARKED_KEY)
    writeFileSync(join(dir, 'y\n\u001b[2J\u202e'), MARKED_KEY)
    const { status, out } = run(dir, ['.', `./absent-${MARKED_TOKEN}`])
    const clean = `${MARKED_TOKEN.slice(0, 60)}[redacted]`
    expect(status).toBe(1)
    expect(out.split('\n')).toEqual([
      `./${clean}: join-token in the name ${HINT}`,
      `./${clean}/x:1:1: unlock-key`,
      './y\\u{a}\\u{1b}[2J\\u{202e}:1:1: unlock-key',
      `./absent-${clean}: join-token in the name ${HINT}`,
      '',
    ])
    expect(run(dir, ['--json', '.']).status).toBe(1)
  })

  it('treats the arguments after -- as paths', async () => {
    expect((await inProcess(['--', '--json'])).err).toBe('leastwise-scan-leaks: --json: is not there\n')
  })
})

describe('leastwise-scan-leaks --staged', requires('git'), () => {
  it('scans the staged content, and not the work tree', () => {
    const dir = repository()
    writeFileSync(join(dir, 'staged'), `\n ${MARKED_TOKEN}`)
    writeFileSync(join(dir, 'harmless'), 'x')
    git(dir, 'add', '.')
    writeFileSync(join(dir, 'staged'), 'changed since')
    writeFileSync(join(dir, 'harmless'), MARKED_KEY)
    expect(run(dir, ['--staged'])).toMatchObject({ status: 1, out: `staged:2:2: join-token ${HINT}\n` })
    git(dir, 'add', '.')
    expect(run(dir, ['--staged'])).toMatchObject({ status: 1, out: 'harmless:1:1: unlock-key\n' })
  })

  it('scans only below the given paths, and prints paths relative to the root of the repository', () => {
    const dir = repository()
    mkdirSync(join(dir, 'sub/deep'), { recursive: true })
    for (const name of ['top', 'sub/one', 'sub/deep/two']) writeFileSync(join(dir, name), MARKED_KEY)
    git(dir, 'add', '.')
    git(dir, 'config', 'diff.relative', 'true')
    const sub = join(dir, 'sub')
    expect(run(sub, ['--staged']).out.split('\n')).toEqual([
      'sub/deep/two:1:1: unlock-key',
      'sub/one:1:1: unlock-key',
      'top:1:1: unlock-key',
      '',
    ])
    expect(run(sub, ['--staged', 'deep']).out).toBe('sub/deep/two:1:1: unlock-key\n')
  })

  it('accepts patterns and exact names, and refuses a pattern that matches no file', () => {
    const dir = repository()
    mkdirSync(join(dir, 'src'))
    for (const name of ['src/a.txt', 'src/[id].txt', 'src/i.txt']) writeFileSync(join(dir, name), MARKED_KEY + name)
    git(dir, 'add', '.')
    expect(run(dir, ['--staged', 'src/*.txt']).out.split('\n')).toHaveLength(4)
    expect(run(dir, ['--staged', 'src/[id].txt']).out).toContain('src/[id].txt:1:1: unlock-key\n')
    const { status, err } = run(dir, ['--staged', 'src/*.text'])
    expect(status).toBe(2)
    expect(err).toContain("pathspec 'src/*.text' did not match")
    git(dir, 'commit', '--quiet', '--message', 'x')
    git(dir, 'rm', '--quiet', 'src/a.txt')
    for (const known of ['src/a.txt', 'src/i.txt', 'src']) expect(run(dir, ['--staged', known]).status).toBe(0)
  })

  it('scans the content of Git LFS files, and reports content that has not been fetched', () => {
    const dir = repository()
    const content = `${MARKED_KEY}\n`
    const name = createHash('sha256').update(content).digest('hex')
    writeFileSync(join(dir, 'dump'), `version https://git-lfs.github.com/spec/v1\noid sha256:${name}\nsize 53\n`)
    git(dir, 'add', '.')
    expect(run(dir, ['--staged'])).toMatchObject({ status: 2, err: expect.stringContaining('git lfs fetch') as string })
    const home = join(dir, '.git/lfs/objects', name.slice(0, 2), name.slice(2, 4))
    mkdirSync(home, { recursive: true })
    writeFileSync(join(home, name), content)
    expect(run(dir, ['--staged'])).toMatchObject({ status: 1, out: 'dump:1:1: unlock-key\n' })
  })

  it.each([
    ['line ends of Windows', 'version https://git-lfs.github.com/spec/v1\r\noid sha256:ID\r\nsize 53\r\n'],
    ['empty lines', '\nversion https://git-lfs.github.com/spec/v1\n\noid sha256:ID\nsize 53\n'],
    ['an older version', 'version https://hawser.github.com/spec/v1\noid sha256:ID\nsize 53\n'],
  ])('follows a pointer of Git LFS with %s, into the folder of lfs.storage', (_form, pointer) => {
    const dir = repository()
    const content = `${MARKED_KEY}\n`
    const name = createHash('sha256').update(content).digest('hex')
    writeFileSync(join(dir, 'dump'), pointer.replace('ID', name))
    git(dir, 'add', '.')
    git(dir, 'config', 'lfs.storage', 'large files')
    const home = join(dir, '.git/large files/objects', name.slice(0, 2), name.slice(2, 4))
    mkdirSync(home, { recursive: true })
    writeFileSync(join(home, name), content)
    expect(run(dir, ['--staged'])).toMatchObject({ status: 1, out: 'dump:1:1: unlock-key\n' })
  })

  it('follows a pointer of Git LFS that arrives in two pieces', () => {
    const [dir, programs] = [repository(), tempDir()]
    writeFileSync(
      join(dir, 'dump'),
      `version https://git-lfs.github.com/spec/v1\noid sha256:${'a'.repeat(64)}\nsize 53\n`,
    )
    git(dir, 'add', '.')
    // The pause keeps the pipe from joining the pieces again.
    const inPieces = 'git "$@" | { dd bs=1 count=100 2>/dev/null; sleep 0.3; cat; }'
    const slowGit = `#!/bin/sh\nPATH=$REAL_PATH\ncase "$*" in *cat-file*) ${inPieces} ;; *) exec git "$@" ;; esac\n`
    writeFileSync(join(programs, 'git'), slowGit, { mode: 0o755 })
    const env = { ...PLAIN_ENV, PATH: programs, REAL_PATH: process.env['PATH'] }
    expect(run(dir, ['--staged'], { env })).toMatchObject({
      status: 2,
      err: expect.stringContaining('git lfs fetch') as string,
    })
  })

  it('prints a command that fetches old Git LFS content, and keeps the working tree', requires('git-lfs'), () => {
    const [origin, dir] = [repository(), tempDir()]
    git(origin, 'lfs', 'install', '--local')
    git(origin, 'lfs', 'track', 'dump')
    for (const content of [MARKED_KEY, 'cleaned']) {
      writeFileSync(join(origin, 'dump'), content)
      git(origin, 'add', '.')
      git(origin, 'commit', '-m', 'dump')
    }
    git(dir, 'clone', `file://${origin}`, '.')
    writeFileSync(join(dir, 'dump'), 'uncommitted')
    const [command] = /(?<=git )lfs fetch[ a-z-]*/.exec(run(dir, ['--history']).err)!
    expect(git(dir, ...command.split(' ')).status).toBe(0)
    expect(run(dir, ['--history'])).toMatchObject({ status: 1, out: expect.stringContaining('unlock-key') as string })
    expect(git(dir, 'diff').out).toContain('+uncommitted')
  })

  it('scans changed and renamed files, links and unusual names, but no deleted or unchanged files', () => {
    const dir = repository()
    for (const name of ['kept', 'deleted', 'before', 'changed']) writeFileSync(join(dir, name), MARKED_KEY + name)
    git(dir, 'add', '.')
    git(dir, 'commit', '--quiet', '--message', 'x')
    expect(run(dir, ['--staged'])).toEqual({ status: 0, out: '', err: '' })
    git(dir, 'rm', '--quiet', 'deleted')
    git(dir, 'mv', 'before', 'after')
    writeFileSync(join(dir, 'changed'), `${MARKED_KEY} anew`)
    writeFileSync(join(dir, 'a "b"\n\\ é'), MARKED_KEY)
    writeFileSync(join(dir, 'empty'), '')
    symlinkSync(MARKED_TOKEN, join(dir, 'link'))
    git(dir, 'add', '.')
    expect(run(dir, ['--staged']).out.split('\n')).toEqual([
      'a "b"\\u{a}\\ é:1:1: unlock-key',
      'after:1:1: unlock-key',
      'changed:1:1: unlock-key',
      `link:1:1: join-token ${HINT}`,
      '',
    ])
  })

  it('redacts a secret in a file name', () => {
    const dir = repository()
    writeFileSync(join(dir, MARKED_TOKEN), '')
    git(dir, 'add', '.')
    const { status, out } = run(dir, ['--staged'])
    expect({ status, out }).toEqual({
      status: 1,
      out: `${MARKED_TOKEN.slice(0, 60)}[redacted]: join-token in the name ${HINT}\n`,
    })
  })

  it('reads many and large files', async () => {
    const dir = repository()
    for (let at = 0; at < 300; at += 1) writeFileSync(join(dir, `f${at}`), `${at} ${at % 100 === 0 ? MARKED_KEY : ''}`)
    writeFileSync(join(dir, 'large'), `${'x'.repeat(3_000_000)}\n${MARKED_TOKEN}`)
    git(dir, 'add', '.')
    expect(run(dir, ['--staged']).out.split('\n')).toEqual([
      'f0:1:3: unlock-key',
      'f100:1:5: unlock-key',
      'f200:1:5: unlock-key',
      `large:2:1: join-token ${HINT}`,
      '',
    ])
  })

  it('skips submodules', () => {
    const dir = repository()
    git(dir, 'update-index', '--add', '--cacheinfo', `160000,${'1'.repeat(40)},module`)
    expect(run(dir, ['--staged'])).toEqual({ status: 0, out: '', err: '' })
  })

  it('reports a staged object that is missing from the repository', () => {
    const dir = repository()
    for (const name of ['a', 'b']) writeFileSync(join(dir, name), `${MARKED_KEY} ${name}`)
    git(dir, 'add', '.')
    const object = git(dir, 'rev-parse', ':a').out.trim()
    rmSync(join(dir, '.git/objects', object.slice(0, 2), object.slice(2)))
    expect(run(dir, ['--staged'])).toMatchObject({ status: 1, out: 'b:1:1: unlock-key\n' })
    git(dir, 'rm', '--cached', '--quiet', 'b')
    expect(run(dir, ['--staged'])).toEqual({
      status: 2,
      out: '',
      err: 'leastwise-scan-leaks: a: could not be read\n',
    })
  })

  it('exits with 2 and prints the reason if git fails or is not installed', () => {
    const dir = tempDir()
    const refusal = (cwd: string, args: readonly string[], env = PLAIN_ENV): string => {
      const { status, out, err } = run(cwd, args, { env })
      expect({ status, out }).toEqual({ status: 2, out: '' })
      return err
    }
    expect(refusal(dir, ['--staged'])).toContain('not a git repository')
    expect(refusal(repository(), ['--staged'], { PATH: dir })).toContain('not installed')
    expect(refusal(repository(), ['--staged', dir])).toContain('outside repository')
    // Git has this variable for its own tests. It makes the repository appear to belong to another user.
    const foreign = { ...PLAIN_ENV, GIT_TEST_ASSUME_DIFFERENT_OWNER: '1' }
    expect(refusal(repository(), ['--staged'], foreign)).toContain('safe.directory')
  })

  it('blocks a commit with a leak as a pre-commit hook, and allows a clean commit', () => {
    const dir = repository()
    const hook = join(dir, '.git/hooks/pre-commit')
    mkdirSync(join(dir, '.git/hooks'), { recursive: true })
    writeFileSync(hook, `#!/bin/sh\nexec '${process.execPath}' '${BIN}' --staged\n`)
    chmodSync(hook, 0o755)
    writeFileSync(join(dir, 'file'), MARKED_TOKEN)
    git(dir, 'add', '.')
    const refused = git(dir, 'commit', '--message', 'x')
    expect(refused.status).toBe(1)
    expect(refused.out + refused.err).toContain(`file:1:1: join-token ${HINT}`)
    writeFileSync(join(dir, 'file'), 'clean')
    // With `-a`, git uses a temporary index for the commit. The hook must scan that index.
    expect(git(dir, 'commit', '-a', '--message', 'x').status).toBe(0)
    writeFileSync(join(dir, 'file'), MARKED_TOKEN)
    expect(git(dir, 'commit', '-a', '--message', 'x').status).toBe(1)
    expect(git(dir, 'log', '--format=%s').out).toBe('x\n')
  })

  it('stops with the reason of its signal', async () => {
    const reason = new Error('enough')
    await expect(listStaged([], { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    const files = [{ path: 'file', object: '1'.repeat(40) }]
    await expect(scanObjects(files, { signal: AbortSignal.abort(reason) }).next()).rejects.toBe(reason)
  })
})

describe('leastwise-scan-leaks --history', requires('git'), () => {
  it('names the commit that introduced a leak in a file, a name or a message, even if it was removed later', () => {
    const dir = repository()
    const commit = (message: string): string => {
      git(dir, 'add', '--all')
      git(dir, 'commit', '--quiet', '--allow-empty', '--message', message)
      return git(dir, 'rev-parse', 'HEAD').out.trim()
    }
    mkdirSync(join(dir, 'a'))
    writeFileSync(join(dir, 'a/notes'), 'clean')
    commit('one')
    writeFileSync(join(dir, 'a/notes'), `\n${MARKED_KEY}`)
    const two = commit('two')
    writeFileSync(join(dir, 'a/notes'), 'clean again')
    writeFileSync(join(dir, MARKED_TOKEN), '')
    const three = commit('three')
    rmSync(join(dir, MARKED_TOKEN))
    const four = commit(`four ${MARKED_KEY}`)
    const { status, out } = run(dir, ['--history'])
    expect(status).toBe(1)
    expect(out.split('\n')).toEqual([
      `${two}:a/notes:2:1: unlock-key`,
      `${three}: join-token in the name ${HINT}`,
      `${four}: unlock-key in the message`,
      '',
    ])
    const [found] = run(dir, ['--history', '--json']).out.split('\n')
    expect(JSON.parse(found ?? '')).toMatchObject({ commit: two, path: 'a/notes', line: 2 })
  })

  it('exits with 0 for a clean history, and with 2 for a shallow or missing history', () => {
    const dir = repository()
    writeFileSync(join(dir, 'file'), 'clean')
    git(dir, 'add', '.')
    for (const message of ['one', 'two']) git(dir, 'commit', '--quiet', '--allow-empty', '--message', message)
    expect(run(dir, ['--history'])).toEqual({ status: 0, out: '', err: '' })
    const clone = join(tempDir(), 'clone')
    git(dir, 'clone', '--quiet', '--depth', '1', `file://${dir}`, clone)
    expect(run(clone, ['--history'])).toMatchObject({
      status: 2,
      err: expect.stringContaining('git fetch --unshallow') as string,
    })
    git(clone, 'fetch', '--unshallow')
    expect(run(clone, ['--history'])).toEqual({ status: 0, out: '', err: '' })
    expect(run(tempDir(), ['--history']).status).toBe(2)
    expect(run(dir, ['--history', 'file']).status).toBe(2)
  })
})

describe('leastwise-scan-leaks --allow', () => {
  it('skips only the leaks that its file lists', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'docs'), `${MARKED_TOKEN}\n${MARKED_KEY}`)
    writeFileSync(join(dir, 'allowed'), `# examples\n\n${fingerprintOf(MARKED_TOKEN)}  the token in the docs\r\n`)
    expect(run(dir, ['--allow', 'allowed', 'docs'])).toMatchObject({ status: 1, out: 'docs:2:1: unlock-key\n' })
  })

  it.each([
    ['without a reason', fingerprintOf(MARKED_TOKEN)],
    ['with a token in place of its fingerprint', `${MARKED_TOKEN} example`],
  ])('refuses a line %s', (_what, line) => {
    const dir = tempDir()
    writeFileSync(join(dir, 'allowed'), `# examples\n${line}\n`)
    const { status, err } = run(dir, ['--allow', 'allowed', '.'])
    expect({ status, err }).toEqual({ status: 2, err: expect.stringContaining('line 2 of the file') as string })
    expect(run(dir, ['--allow', 'absent', '.']).status).toBe(2)
  })
})

describe('leastwise-scan-leaks in a pipe', () => {
  it('scans its standard input', () => {
    const ran = spawnSync(process.execPath, [BIN, '-'], { input: `x\n${MARKED_KEY}`, encoding: 'utf8' })
    expect({ status: ran.status, out: ran.stdout }).toEqual({ status: 1, out: '-:2:1: unlock-key\n' })
  })

  it('reports empty input as an error, because the previous command may have failed', () => {
    const ran = spawnSync(process.execPath, [BIN, '-'], { input: '', encoding: 'utf8' })
    expect({ status: ran.status, err: ran.stderr }).toEqual({
      status: 2,
      err: 'leastwise-scan-leaks: -: gave nothing to search: did the command before it fail?\n',
    })
  })

  it('scans the output of a process substitution', () => {
    const script = '"$0" "$1" <(echo "$2")'
    const ran = spawnSync('bash', ['-c', script, process.execPath, BIN, MARKED_KEY], { encoding: 'utf8' })
    expect(ran.status).toBe(1)
    expect(ran.stdout).toMatch(/^\/dev\/fd\/\d+:1:1: unlock-key\n$/)
    expect(run(tempDir(), ['/dev/fd/77'])).toMatchObject({ status: 2, out: '' })
  })

  it('has the same exit code when its output is not read', () => {
    const dir = tempDir()
    writeFileSync(join(dir, 'file'), MARKED_KEY)
    const unheard = (path: string): number | null =>
      spawnSync('bash', ['-c', '"$0" "$@" 2>&1 | true; exit "${PIPESTATUS[0]}"', process.execPath, BIN, path], {
        cwd: dir,
      }).status
    expect(unheard('absent')).toBe(2)
    expect(unheard('file')).toBe(1)
  })
})
