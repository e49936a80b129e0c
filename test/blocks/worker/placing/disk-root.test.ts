import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { dangerouslyWriteSecretsToDisk, placeSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, vi } from 'vitest'
import { failWith, imitate, mockFs } from '../../../packages/secrets/node/mock-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'
import { fileOf, openLinkedPair, startReceiver } from '../support.ts'

const ON_DISK = { [dangerouslyWriteSecretsToDisk]: true }

const rootOf = ({ directory }: { readonly directory: string }): string => dirname(dirname(directory))
const modeOf = (path: string): number => statSync(path).mode & 0o777

/** A process shares its open root. So a call that wrongly succeeds must not leave one to the next tests. */
async function placeAndRemove(options = ON_DISK): Promise<void> {
  await using _files = await placeSecrets({ db: 'one' }, options)
}

describe('placeSecrets with dangerouslyWriteSecretsToDisk', requires('POSIX'), () => {
  it.each([undefined, false, 'false', 1])('refuses a Mac, and names the option, if its value is %j', async (value) => {
    const temporary = imitate('darwin')
    const placing = placeAndRemove({ [dangerouslyWriteSecretsToDisk]: value as boolean })
    await expect(placing).rejects.toThrowCode('NOT_TMPFS')
    await expect(placing).rejects.toThrow('[dangerouslyWriteSecretsToDisk]: true')
    expect(readdirSync(temporary)).toEqual([])
  })

  it.each(['linux', 'win32'] as const)('never writes to the disk on %s', async (system) => {
    const temporary = imitate(system)
    await expect(placeAndRemove()).rejects.toThrowCode('NOT_TMPFS')
    expect(readdirSync(temporary)).toEqual([])
  })

  it('places, changes and removes private files on a system that renames no read-only directory', async () => {
    const temporary = imitate('darwin')
    mockFs('renameSync', /[0-9a-f]{16}$/, (real, path) => (modeOf(path) & 0o200 ? real() : failWith('EACCES')()))
    await using files = await placeSecrets({ db: 'one' }, ON_DISK)
    const path = join(files.directory, 'db')
    expect([rootOf(files), dirname(files.directory), path].map(modeOf)).toEqual([0o700, 0o500, 0o400])
    expect([readFileSync(path, 'utf8'), files.swappable]).toEqual(['one', true])
    await files.update({ db: 'two' })
    expect(readFileSync(path, 'utf8')).toBe('two')
    await files.close()
    expect(readdirSync(temporary)).toEqual([])
  })

  it('lets other users traverse only the root of the files that have an owner', async () => {
    imitate('darwin')
    const owner = { uid: process.getuid!(), gid: process.getgid!() }
    await using own = await placeSecrets({ db: 'one' }, ON_DISK)
    await using given = await placeSecrets({ db: 'one' }, { ...ON_DISK, owner })
    expect([own, given].map(rootOf).map(modeOf)).toEqual([0o700, 0o711])
  })

  it('uses the option tmpfs only if this machine has that directory', async () => {
    const [tmpfs, temporary] = [tempDir(), imitate('darwin')]
    await using chosen = await placeSecrets({ db: 'one' }, { ...ON_DISK, tmpfs })
    await using other = await placeSecrets({ db: 'one' }, { ...ON_DISK, tmpfs: join(tmpfs, 'absent') })
    expect([chosen, other].map((files) => dirname(rootOf(files)))).toEqual([tmpfs, temporary])
  })

  it('refuses a temporary directory that is open to others, missing, or too long for a socket', async () => {
    const temporary = imitate('darwin')
    chmodSync(temporary, 0o777)
    await expect(placeAndRemove()).rejects.toThrowCode('MOUNT_UNSAFE')
    chmodSync(temporary, 0o700)
    const long = join(temporary, 'x'.repeat(70))
    vi.stubEnv('TMPDIR', long)
    await expect(placeAndRemove()).rejects.toThrow('is missing or not writable')
    mkdirSync(long)
    await expect(placeAndRemove()).rejects.toThrow('too long for a socket')
  })

  it('writes nothing into an open directory that has replaced its own', async () => {
    const temporary = imitate('darwin')
    await using files = await placeSecrets({ db: 'one' }, ON_DISK)
    renameSync(rootOf(files), join(temporary, 'away'))
    mkdirSync(rootOf(files))
    chmodSync(rootOf(files), 0o777)
    await expect(files.update({ db: 'two' })).rejects.toThrowCode('MOUNT_UNSAFE')
    expect(readdirSync(rootOf(files))).toEqual([])
    renameSync(join(temporary, 'away'), rootOf(files))
  })

  it('places the files again after a clean-up job has emptied the temporary directory', async () => {
    const temporary = imitate('darwin')
    await using files = await placeSecrets({ db: 'one' }, ON_DISK)
    for (const directory of [files.directory, dirname(files.directory)]) chmodSync(directory, 0o700)
    for (const name of readdirSync(temporary)) rmSync(join(temporary, name), { recursive: true })
    await files.update({ db: 'one' })
    expect(readFileSync(join(files.directory, 'db'), 'utf8')).toBe('one')
    await files.close()
    expect(readdirSync(temporary)).toEqual([])
  })

  it('wipes the files that a power failure has left, and no others', async () => {
    const temporary = imitate('darwin')
    await using living = await placeSecrets({ db: 'one' }, { ...ON_DISK, tmpfs: temporary })
    const roots = ['disk-0123456789ab', 'notes', 'disk-ba9876543210'].map((name) =>
      join(temporary, `leastwise-${name}`),
    )
    for (const root of roots) {
      mkdirSync(root, 0o700)
      writeFileSync(join(root, 'db'), 'old')
    }
    for (const root of roots.slice(0, 2)) writeFileSync(`${root}.alive`, '')
    await using _next = await placeSecrets({ db: 'one' }, ON_DISK)
    expect([...roots, living.directory].map(existsSync)).toEqual([false, true, true, true])
  })
})

describe('receiveSecrets with dangerouslyWriteSecretsToDisk on a Mac', requires('POSIX'), () => {
  it.each(['url', 'ask'])('starts a program, changes its file, and ends both with the task, with %s', async (way) => {
    const temporary = imitate('darwin')
    const { identity, secrets, grant, ask } = await openLinkedPair()
    const { started, stop, ended, errors } = startReceiver({ identity, ...ON_DISK, ...(way === 'ask' && { ask }) })
    await grant('a')
    const task = await started(0)
    await secrets.put('db', 'two')
    await until('the new value', () => fileOf(task, 'db') === 'two')
    const { child } = await task.start('sh', ['-c', 'cat "$LEASTWISE_SECRETS_DIR/db"'], { stdio: 'pipe' })
    expect(await text(child.stdout!)).toBe('two')
    const waiting = await task.start('sleep', ['600'])
    await secrets.release('a')
    expect((await waiting.exited).code).toBeNull()
    await until('the removal', () => !existsSync(task.directory))
    stop.abort()
    expect([await ended, readdirSync(temporary), errors]).toEqual(['stopped', [], []])
  })

  it('refuses a program from which the host wants to hide a path', async () => {
    const temporary = imitate('darwin')
    const { identity, grant } = await openLinkedPair()
    await grant('a')
    const task = await startReceiver({ identity, ...ON_DISK }).started(0)
    const starting = task.start('true', [], { hide: [temporary] })
    await expect(starting).rejects.toThrowCode('ISOLATION_UNAVAILABLE')
    await expect(starting).rejects.toThrow('cannot hide a path')
  })
})
