import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs, { readdirSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { SecretFile } from '@leastwise/secrets/ports.ts'
import { Secret } from 'leastwise/secrets'
import { describe, expect, it, onTestFinished } from 'vitest'
import { REMINDER_DELAY_MS } from '../../../../../packages/secrets/src/node/tmpfs/announce-set.ts'
import { openTmpfsMount } from '../../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { bytesOf } from '../../catalogue/catalogue-driver.ts'
import { freshRoot } from '../tmpfs-root.ts'
import { MOUNT_IMPORTS } from './mount-imports.ts'

const { signal } = new AbortController()
const OWNER = { uid: null, gid: null, mode: 0o500 }
const real = { ...fs }

type Values = Readonly<Record<string, string>>

const filesOf = (values: Values): readonly SecretFile[] =>
  Object.entries(values).map(([name, text]) => ({
    name,
    uid: null,
    gid: null,
    mode: name === 'open' ? 0o444 : 0o400,
    value: Secret.copyOf(bytesOf(text)),
  }))

const opened = (): { readonly root: string; readonly mount: ReturnType<typeof openTmpfsMount> } => {
  const root = freshRoot()
  const mount = openTmpfsMount(root)
  onTestFinished(() => {
    mount[Symbol.dispose]()
  })
  return { root, mount }
}

/** Returns the content of each file in a directory, as a reader sees it. */
const valuesIn = (directory: string): Values =>
  Object.fromEntries(
    real
      .readdirSync(directory)
      .filter((name) => !name.startsWith('..'))
      .sort()
      .flatMap((name) => {
        const path = join(directory, name)
        // Skip a dangling link. Its file does not exist yet, or no longer exists.
        if (!real.existsSync(path)) return []
        expect(real.statSync(path).mode & 0o7777).toBe(name === 'open' ? 0o444 : 0o400)
        return [[name, real.readFileSync(path, 'utf8')]]
      }),
  )

/** The file system calls that the mount can make while it exchanges and wipes files. */
const OPERATIONS = [
  ...(['closeSync', 'fchmodSync', 'fstatSync', 'lstatSync', 'mkdirSync', 'openSync', 'readdirSync'] as const),
  ...(['linkSync', 'renameSync', 'rmSync', 'symlinkSync', 'unlinkSync', 'writeSync'] as const),
]

/**
 * Runs `act`, and makes the file system call with this number fail. `look` is called after that call and the next few.
 * With the number 0, no call fails, and `look` is called after every call.
 */
async function withFault(number: number, look: () => void, act: () => Promise<void>): Promise<string | null> {
  let count = 0
  let failed: string | null = null
  for (const name of OPERATIONS) {
    const original = real[name] as (...given: readonly unknown[]) => unknown
    Object.assign(fs, {
      [name]: (...given: readonly unknown[]) => {
        count += 1
        const isDue = count === number
        // A failing `close` still closes the file.
        const result = isDue && name !== 'closeSync' ? undefined : original(...given)
        if (number === 0 || (count >= number && count < number + LOOKS)) look()
        if (!isDue) return result
        failed = name
        throw Object.assign(new Error('simulated'), { code: 'ENOSPC', syscall: name })
      },
    })
  }
  syncBuiltinESMExports()
  try {
    await act()
  } finally {
    for (const name of OPERATIONS) Object.assign(fs, { [name]: real[name] })
    syncBuiltinESMExports()
  }
  return failed
}

const LOOKS = 4

const OLD = { both: 'old', open: 'old', gone: 'old' }
const NEW = { both: 'new!', open: 'new!', added: 'new!' }
const LAST = { both: 'last', open: 'last' }

describe('exchanged files', requires('tmpfs'), () => {
  it('are all old or all new at every step, whichever call fails', async () => {
    let steps = 0
    for (let failed: string | null = ''; steps < 2 || failed !== null; steps += 1) {
      const { root, mount } = opened()
      const task = join(root, 't1')
      await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
      // A reader that has opened a set keeps reading from it.
      const set = real.openSync(join(task, '..data'), 'r')
      const held = real.openSync(join(task, 'both'), 'r')
      let isFormer = false
      const look = (): void => {
        const whole = JSON.stringify(valuesIn(join(task, '..data')))
        expect([OLD, NEW].map((values) => JSON.stringify(valuesOf(values)))).toContain(whole)
        expect(JSON.stringify(valuesIn(task))).toBe(whole)
        if (!isFormer) expect(valuesIn(`/proc/self/fd/${set}`)).toEqual(OLD)
      }
      failed = await withFault(steps, look, async () => {
        const wipeFormer = await mount.exchange('t1', filesOf(NEW), { signal }).catch((error: unknown) => {
          expect(error).toMatchObject({ code: 'MOUNT_FULL' })
          return null
        })
        isFormer = true
        await wipeFormer?.({ keepOpenFiles: true }).catch((error: unknown) => {
          expect(error).toMatchObject({ code: 'MOUNT_FAILED' })
        })
        await wipeFormer?.().catch((error: unknown) => {
          expect(error).toMatchObject({ code: 'MOUNT_FAILED' })
        })
      })
      // Later exchanges must still work after the failure.
      for (const values of [LAST, NEW, LAST]) {
        const wipeFormer = await mount.exchange('t1', filesOf(values), { signal })
        expect([valuesIn(task), valuesIn(join(task, '..data'))]).toEqual([values, values].map(valuesOf))
        await wipeFormer()
        await wipeFormer()
      }
      expect([task, join(task, '..data')].map((path) => real.statSync(path).mode & 0o7777)).toEqual([0o500, 0o500])
      expect(await mount.withdraw('t1')).toBe(true)
      expect(real.readdirSync(root)).toEqual([])
      // If the overwrite has failed, a process that has the file open still sees the old value.
      if (failed !== 'writeSync') expect(real.readFileSync(held, 'utf8')).toBe('\0\0\0')
      real.closeSync(set)
      real.closeSync(held)
    }
    expect(steps).toBeGreaterThan(40)
  })

  it('stay whole through updates that only unlink, whichever call fails', async () => {
    let steps = 0
    for (let failed: string | null = ''; steps < 2 || failed !== null; steps += 1) {
      const { root, mount } = opened()
      const task = join(root, 't1')
      for (const values of [LAST, OLD]) await mount.place('t1', OWNER, filesOf(values), { signal, replace: true })
      const look = (): void => expect([OLD, NEW]).toContainEqual(valuesIn(join(task, '..data')))
      failed = await withFault(steps, look, async () => {
        const wipeFormer = await mount.exchange('t1', filesOf(NEW), { signal }).catch(() => null)
        await wipeFormer?.({ unlinkOnly: true }).catch(async () => await wipeFormer({ unlinkOnly: true }))
      })
      look()
      // No set keeps a value that is not current.
      for (const set of ['..1', '..2']) expect(valuesIn(task)).toMatchObject(valuesIn(join(task, set)))
      await (await mount.exchange('t1', filesOf(LAST), { signal }))()
      for (const set of ['..1', '..2']) expect(valuesIn(join(task, set))).toEqual(LAST)
      await mount.withdraw('t1')
    }
    expect(steps).toBeGreaterThan(40)
  })

  it.each([{ unlinkOnly: true }, { keepOpenFiles: true }, {}])(
    'give a watcher of each set an event after the swap, with %j',
    async (options) => {
      const { root, mount } = opened()
      await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
      for (const values of [NEW, LAST, OLD]) {
        const wipeFormer = await mount.exchange('t1', filesOf(values), { signal })
        const untoldSets = new Set(readdirSync(join(root, 't1')).filter((name) => /\d$/.test(name)))
        const watchers = [...untoldSets].map((set) =>
          real.watch(join(root, 't1', set), (_, name) => name === 'both' && untoldSets.delete(set)),
        )
        await wipeFormer(options)
        await until('an event in each set', () => untoldSets.size === 0)
        for (const watcher of watchers) watcher.close()
      }
    },
  )

  it('give a late event to a watcher that has dropped the first ones, and keep their time of change', async () => {
    const { root, mount } = opened()
    for (const values of [OLD, NEW, LAST]) await mount.place('t1', OWNER, filesOf(values), { signal, replace: true })
    const path = join(root, 't1', '..data', 'both')
    const { atimeMs, mtimeMs, mode } = real.statSync(path)
    expect(atimeMs).toBeGreaterThan(mtimeMs)
    const watcher = real.watch(path)
    onTestFinished(() => watcher.close())
    await once(watcher, 'change')
    expect(real.statSync(path)).toMatchObject({ mtimeMs, mode })
  })

  it('keep the newest values if an earlier exchange is retired last', async () => {
    const { root, mount } = opened()
    await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
    const wipeFirst = await mount.exchange('t1', filesOf(NEW), { signal })
    const wipeSecond = await mount.exchange('t1', filesOf(LAST), { signal })
    await wipeSecond({ unlinkOnly: true })
    await wipeFirst({ unlinkOnly: true })
    for (const set of ['..1', '..2', '..3']) expect(valuesIn(join(root, 't1', set))).toEqual(LAST)
  })

  it.each(['disposed', 'overwritten'])(
    'keep a value that the caller has %s before the old ones are unlinked',
    async (way) => {
      const { root, mount } = opened()
      await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
      const bytes = bytesOf('new!')
      const value = new Secret(bytes)
      const wipeFormer = await mount.exchange('t1', [{ ...OWNER, name: 'both', mode: 0o400, value }], { signal })
      if (way === 'disposed') value[Symbol.dispose]()
      else bytes.fill(0)
      await wipeFormer({ unlinkOnly: true })
      expect(valuesIn(join(root, 't1'))).toEqual({ both: 'new!' })
    },
  )

  it.each(['..1', '..2', '..1/both', '..2/both', '..file'])(
    'give no event to the target of a link that their task has put at %s',
    async (name) => {
      const { root, mount } = opened()
      const outside = await mount.place('t2', OWNER, filesOf({ both: 'foreign' }), { signal })
      const outsideFile = join(outside, 'both')
      const readChangeTimes = () => [outside, outsideFile].map((path) => real.statSync(path, { bigint: true }).ctimeNs)
      const changeTimes = readChangeTimes()
      // The clock of a file system advances in steps of some milliseconds.
      await pause(20)
      const owner = { ...OWNER, mode: 0o700 }
      for (const values of [OLD, NEW]) await mount.place('t1', owner, filesOf(values), { signal, replace: true })
      const wipeFormer = await mount.exchange('t1', filesOf(LAST), { signal })

      const linkPath = join(root, 't1', name)
      real.rmSync(linkPath, { recursive: true, force: true })
      real.symlinkSync(/\d$/.test(name) ? outside : outsideFile, linkPath)
      await Promise.allSettled([wipeFormer({ unlinkOnly: true })])
      await pause(2 * REMINDER_DELAY_MS)
      expect(await mount.withdraw('t1')).toBe(true)
      expect(readChangeTimes()).toEqual(changeTimes)
      expect(valuesIn(outside)).toEqual({ both: 'foreign' })
    },
  )

  it('never show a watcher an entry that lacks its owner, whichever call fails', requires('root'), async () => {
    const gid = 4242
    const owner = { uid: null, gid, mode: 0o550 }
    const files = filesOf({ both: 'value' }).map((file) => ({ ...file, uid: gid, gid }))
    const foreignEntries = new Set<string>()
    const findForeignEntries = (directory: string): void => {
      for (const name of real.readdirSync(directory)) {
        const stats = real.lstatSync(join(directory, name))
        if (!stats.isSymbolicLink() && stats.gid !== gid) foreignEntries.add(name)
        if (stats.isDirectory()) findForeignEntries(join(directory, name))
      }
    }
    let steps = 0
    for (let failed: string | null = ''; steps < 2 || failed !== null; steps += 1) {
      const { root, mount } = opened()
      const place = async () => await mount.place('t1', owner, files, { signal, replace: true })
      const task = await place()
      const look = (): void => findForeignEntries(task)
      failed = await withFault(steps, look, async () => {
        await Promise.allSettled([place()])
      })
      await place()
      expect(valuesIn(task)).toEqual({ both: 'value' })
      await mount.withdraw('t1')
      expect(readdirSync(root)).toEqual([])
    }
    expect([...foreignEntries]).toEqual([])
    expect(steps).toBeGreaterThan(40)
  })

  it('are all old or all new after a kill at any step, and the next process wipes them', () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'main.mjs'), KILLED)
    const found = [1, 30, 64].map((step) => {
      const root = freshRoot()
      const { signal: end } = spawnSync(process.execPath, [join(directory, 'main.mjs'), root, String(step)])
      expect(end).toBe('SIGKILL')
      const task = join(root, 't1')
      expect(valuesIn(task)).toEqual(valuesIn(join(task, '..data')))
      const seen = JSON.stringify(valuesIn(task))
      using next = openTmpfsMount(root)
      expect([next.swept, readdirSync(root)]).toEqual([1, []])
      return seen
    })
    expect(new Set(found)).toEqual(new Set([OLD, NEW].map((values) => JSON.stringify(valuesOf(values)))))
  })

  it('can have other names than the old files, and the wiped old set shows the new files', async () => {
    const { root, mount } = opened()
    await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
    const wipeFormer = await mount.exchange('t1', filesOf(NEW), { signal })
    expect(readdirSync(join(root, 't1')).sort()).toEqual(['..1', '..2', '..data', 'added', 'both', 'open'])
    expect(valuesIn(join(root, 't1', '..1'))).toEqual(valuesOf(OLD))
    await wipeFormer()
    expect(valuesIn(join(root, 't1', '..1'))).toEqual(valuesOf(NEW))
  })

  it('are visible through every former set before it is wiped, while an open file keeps its value', async () => {
    const { root, mount } = opened()
    await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
    const first = real.realpathSync(join(root, 't1', '..data'))
    const held = real.openSync(join(first, 'both'), 'r')
    onTestFinished(() => {
      real.closeSync(held)
    })
    const wipeFirst = await mount.exchange('t1', filesOf(LAST), { signal })
    await wipeFirst({ keepOpenFiles: true })
    expect(valuesIn(first)).toEqual(LAST)
    await (await mount.exchange('t1', filesOf(NEW), { signal }))({ keepOpenFiles: true })
    expect(valuesIn(first)).toEqual(NEW)
    expect(real.readFileSync(`/proc/self/fd/${held}`, 'utf8')).toBe('old')
    await wipeFirst()
    expect(real.readFileSync(held, 'utf8')).toBe('\0\0\0')
    expect(readdirSync(first).sort()).toEqual(['added', 'both', 'open'])
  })

  it('are seen at once by a watcher of the directory, and by a watcher of a file or set when the old ones are wiped', async () => {
    const { root, mount } = opened()
    await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
    const task = join(root, 't1')
    /** The values that a program finds if it reads the file at each notification. */
    const found = ['', 'both', '..data'].map((name) => {
      const values: string[] = []
      const watcher = real.watch(join(task, name), () => values.push(real.readFileSync(join(task, 'both'), 'utf8')))
      onTestFinished(() => {
        watcher.close()
      })
      return values
    })
    const wipeFormer = await mount.exchange('t1', filesOf(NEW), { signal })
    await until('the new set', () => found[0]?.includes('new!') === true)
    expect(found.slice(1)).toEqual([[], []])
    await wipeFormer()
    await until('the new file', () => found.every((values) => values.at(-1) === 'new!'))
    expect(new Set(found.slice(1).flat())).toEqual(new Set(['new!']))
  })

  it('are refused for a task without exchangeable files, and for a reserved file name', async () => {
    const { root, mount } = opened()
    await expect(mount.exchange('t1', filesOf(NEW), { signal })).rejects.toThrowCode('TASK_WITHDRAWN')
    await mount.place('t1', OWNER, filesOf(OLD), { signal })
    await expect(mount.exchange('t1', filesOf(NEW), { signal })).rejects.toThrowCode('TASK_WITHDRAWN')
    expect(valuesIn(join(root, 't1'))).toEqual(valuesOf(OLD))
    for (const name of ['..data', '..7'])
      await expect(
        mount.place('t2', OWNER, filesOf({ [name]: 'x' }), { signal, exchangeable: true }),
      ).rejects.toThrowCode('REFERENCE_INVALID')
    expect(await mount.list()).toEqual(['t1'])
  })

  it('are not redirected when a user with write access replaces their directory with a link', async () => {
    const [{ root, mount }, outside] = [opened(), tempDir()]
    const many = filesOf(Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`f${at}`, 'x'])))
    const swapping = async (path: string, act: () => Promise<unknown>): Promise<void> => {
      const acting = act()
      real.renameSync(path, join(root, 'moved'))
      real.symlinkSync(outside, path)
      await acting
      expect([readdirSync(outside), readdirSync(join(root, 'moved')).length]).toEqual([[], 200])
      // Only root could empty the directory without this change of mode.
      real.chmodSync(join(root, 'moved'), 0o700)
      real.rmSync(join(root, 'moved'), { recursive: true })
    }
    await swapping(join(root, '.arriving-t1'), async () => await mount.place('t1', OWNER, many, { signal }))
    await mount.place('t2', OWNER, many, { signal, exchangeable: true })
    real.chmodSync(join(root, 't2'), 0o700)
    await swapping(join(root, 't2', '..2'), async () => await mount.exchange('t2', many, { signal }))
  })

  it('do not reappear if the task is withdrawn during the exchange', async () => {
    const { root, mount } = opened()
    const many = filesOf(Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`f${at}`, 'x'])))
    await mount.place('t1', OWNER, filesOf(OLD), { signal, exchangeable: true })
    const wipeFormer = await mount.exchange('t1', filesOf(NEW), { signal })
    const exchanges = [many, many].map((files) => mount.exchange('t1', files, { signal }))
    const outcomes = Promise.allSettled(exchanges)
    expect(await mount.withdraw('t1')).toBe(true)
    expect((await outcomes).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    await wipeFormer()
    expect(readdirSync(root)).toEqual([])
  })
})

/** A script that kills itself after a given number of file system calls. */
const KILLED = `
import { spawnSync } from 'node:child_process'
import fs, { readdirSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
${MOUNT_IMPORTS}
const [root, last] = process.argv.slice(2)
const filesOf = (values) => Object.entries(values).map(([name, text]) =>
  ({ name, uid: null, gid: null, mode: name === 'open' ? 0o444 : 0o400, value: new Secret(Buffer.from(text)) }))
const { signal } = new AbortController()
const mount = openTmpfsMount(root)
await mount.place('t1', ${JSON.stringify(OWNER)}, filesOf(${JSON.stringify(OLD)}), { signal, exchangeable: true })
let count = 0
for (const name of ${JSON.stringify(OPERATIONS)}) {
  const original = fs[name]
  fs[name] = (...given) => {
    const result = original(...given)
    count += 1
    if (count === Number(last)) process.kill(process.pid, 'SIGKILL')
    return result
  }
}
syncBuiltinESMExports()
const wipeFormer = await mount.exchange('t1', filesOf(${JSON.stringify(NEW)}), { signal })
await wipeFormer()
process.kill(process.pid, 'SIGKILL')
`

const valuesOf = (values: Values): Values =>
  Object.fromEntries(Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1)))
