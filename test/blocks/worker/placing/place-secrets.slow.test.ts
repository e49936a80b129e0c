import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { Secret } from 'leastwise/secrets'
import { placeSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { freshRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const TMPFS_MAGIC = 0x01021994
const BUILT = pathToFileURL(`${import.meta.dirname}/../../../../dist/secrets/node/index.js`).href
const PATIENCE = { timeout: 20_000 }

/** An empty directory on a tmpfs, so that a test sees everything that is left. */
function emptyTmpfs(): string {
  const tmpfs = freshRoot()
  mkdirSync(tmpfs, 0o755)
  return tmpfs
}

const contentsOf = (directory: string): Record<string, string> =>
  Object.fromEntries(readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]))

/** Starts a process that places a secret, prints the directory, and then runs `rest`. */
async function placeInProcess(tmpfs: string, rest: string): Promise<{ child: ChildProcess; directory: string }> {
  const script = `const { placeSecrets } = await import('${BUILT}')
    const files = await placeSecrets({ password: 'correct horse' }, { tmpfs: '${tmpfs}' })
    console.log(files.directory); ${rest}`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const [directory] = (await once(createInterface(child.stdout), 'line')) as [string]
  return { child, directory }
}

describe('placeSecrets', requires('tmpfs'), () => {
  it('writes strings, bytes and Secrets as files in memory that only their owner can read', async () => {
    const bytes = Buffer.from('bytes')
    await using files = await placeSecrets({ pin: '1234', '.env': bytes, 'tls key': Secret.copyOf(Buffer.from('é')) })
    expect(contentsOf(files.directory)).toEqual({ pin: '1234', '.env': 'bytes', 'tls key': 'é' })
    expect(statfsSync(files.directory).type).toBe(TMPFS_MAGIC)
    expect([files.directory, join(files.directory, 'pin')].map((path) => statSync(path).mode & 0o777)).toEqual([
      0o500, 0o400,
    ])
    expect(String(bytes)).toBe('bytes')
  })

  it('replaces all files in the order of the calls, and lets a reader finish a former file', async () => {
    await using files = await placeSecrets(new Map([['a', 'first']]).set('b', 'gone'))
    const reader = openSync(join(files.directory, 'a'), 'r')
    onTestFinished(() => closeSync(reader))
    const value = Buffer.from('third')
    const updates = [files.update({ a: 'second' }), files.update({ a: value, c: 'new' })]
    value.fill(0)
    await Promise.all(updates)
    expect(contentsOf(files.directory)).toEqual({ a: 'third', c: 'new' })
    expect(readFileSync(reader, 'utf8')).toBe('first')
    const everything = readdirSync(dirname(files.directory), { recursive: true, withFileTypes: true })
    const values = everything
      .filter((one) => one.isFile())
      .map((one) => readFileSync(join(one.parentPath, one.name), 'utf8'))
    expect(new Set(values)).toEqual(new Set(['third', 'new']))
  })

  it('overwrites the files at close, leaves other placed secrets, and leaves nothing after the last close', async () => {
    const tmpfs = emptyTmpfs()
    const [one, other] = await Promise.all([
      placeSecrets({ a: 'one' }, { tmpfs }),
      placeSecrets({ a: 'two' }, { tmpfs }),
    ])
    const reader = openSync(join(one.directory, 'a'), 'r')
    onTestFinished(() => closeSync(reader))
    await Promise.all([one.close(), one.close()])
    expect(readFileSync(reader, 'utf8')).toBe('\0\0\0')
    expect(existsSync(one.directory)).toBe(false)
    await expect(one.update({ a: 'late' })).rejects.toMatchObject({ code: 'TASK_WITHDRAWN' })
    expect(contentsOf(other.directory)).toEqual({ a: 'two' })
    await other.close()
    expect(readdirSync(tmpfs)).toEqual([])
  })

  it('refuses wrong names and values, and changes nothing', async () => {
    const tmpfs = emptyTmpfs()
    const refusals: readonly (readonly [unknown, object])[] = [
      ...[
        { a: 1234 },
        { a: undefined },
        { a: [1] },
        { a: '\ud800' },
        'text',
        ['a'],
        Promise.resolve({}),
        new Map([[1, 'a']]),
      ].map((secrets) => [secrets, { name: 'TypeError' }] as const),
      ...['../a', '', '..data'].map((name) => [{ [name]: 'a' }, { code: 'REFERENCE_INVALID' }] as const),
      [Object.fromEntries(Array.from({ length: 257 }, (_, at) => [at, 'a'])), { code: 'REFERENCE_INVALID' }],
      [{ a: '' }, { code: 'SECRET_VALUE_SIZE' }],
    ]
    for (const [secrets, error] of refusals)
      await expect(placeSecrets(secrets as never, { tmpfs })).rejects.toMatchObject(error)
    await expect(placeSecrets({ a: 'a' }, { tmpfs, owner: {} as never })).rejects.toThrow('owner.uid must be')
    expect(readdirSync(tmpfs)).toEqual([])
    await using files = await placeSecrets({ a: 'kept' }, { tmpfs })
    for (const [secrets, error] of refusals) await expect(files.update(secrets as never)).rejects.toMatchObject(error)
    expect(contentsOf(files.directory)).toEqual({ a: 'kept' })
  })

  it('leaves equal files untouched, and replaces files that differ', async () => {
    await using files = await placeSecrets({ a: 'one', b: 'two' })
    const path = join(files.directory, 'a')
    const { ino } = statSync(path)
    await files.update({ b: 'two', a: Buffer.from('one') })
    expect(statSync(path).ino).toBe(ino)
    chmodSync(path, 0o600)
    writeFileSync(path, 'ONE')
    for (const secrets of [{ a: 'one', b: 'two' }, { a: 'one', b: 'TWO' }, { a: 'one', c: 'TWO' }, { a: 'one' }, {}]) {
      await files.update(secrets)
      expect(contentsOf(files.directory)).toEqual(secrets)
    }
  })

  it('places the files again after their root was removed, and still wipes them after a kill', async () => {
    const tmpfs = emptyTmpfs()
    const rest = `process.stdin.on('data', async () => { await files.update({ password: 'again' }); console.log('updated') })`
    const { child, directory } = await placeInProcess(tmpfs, rest)
    execFileSync('chmod', ['-R', 'u+w', tmpfs])
    for (const name of readdirSync(tmpfs)) rmSync(join(tmpfs, name), { recursive: true })
    child.stdin?.write('\n')
    await once(child.stdout!, 'data')
    expect(contentsOf(directory)).toEqual({ password: 'again' })
    child.kill('SIGKILL')
    await expect.poll(() => readdirSync(tmpfs), PATIENCE).toEqual([])
  })

  it('refuses a directory on a disk', async ({ skip }) => {
    const tmpfs = tempDir()
    if (statfsSync(tmpfs).type === TMPFS_MAGIC) skip('the temporary directory is in memory')
    await expect(placeSecrets({ a: 'a' }, { tmpfs })).rejects.toMatchObject({ code: 'NOT_TMPFS' })
    expect(readdirSync(tmpfs)).toEqual([])
  })

  it('gives the files to their owner, and to no other user', requires('root'), async () => {
    await using files = await placeSecrets({ a: 'first' }, { owner: { uid: 65_534, gid: 65_534 } })
    await files.update({ a: 'second' })
    const readAs = async (uid: number): Promise<unknown> =>
      (await once(spawn('grep', ['-qs', 'second', join(files.directory, 'a')], { uid, gid: uid }), 'exit'))[0]
    expect([await readAs(65_534), await readAs(65_533)]).toEqual([0, 2])
  })

  it('wipes the files when the process is killed, and when it ends without close', async () => {
    const tmpfs = emptyTmpfs()
    const { child, directory } = await placeInProcess(tmpfs, 'process.stdin.resume()')
    expect(contentsOf(directory)).toEqual({ password: 'correct horse' })
    child.kill('SIGKILL')
    await expect.poll(() => readdirSync(tmpfs), PATIENCE).toEqual([])
    const ending = await placeInProcess(tmpfs, '')
    await expect.poll(() => [ending.child.exitCode, readdirSync(tmpfs)], PATIENCE).toEqual([0, []])
  })

  it('leaves the files of a running process, and wipes those of a process that was killed with all its children', async () => {
    const tmpfs = emptyTmpfs()
    const { child, directory } = await placeInProcess(tmpfs, 'process.stdin.resume()')
    await using _open = await placeSecrets({}, { tmpfs })
    const shell = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'))
    expect(shell).toBeGreaterThan(1)
    process.kill(shell, 'SIGKILL')
    child.kill('SIGKILL')
    await once(child, 'exit')
    expect(existsSync(directory)).toBe(true)
    await using _next = await placeSecrets({}, { tmpfs })
    expect(existsSync(dirname(dirname(directory)))).toBe(false)
  })
})
