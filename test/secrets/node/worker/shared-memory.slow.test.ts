import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { drawTaskUser } from '../../../../packages/secrets/src/node/isolation/task-user.ts'
import { createSharedMemory } from '../../../../packages/secrets/src/node/worker/shared-memory.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const GRACE_MS = 15_000
const WORKER = 'leastwise-0-a'

/** A directory of the test takes the place of `/dev/shm`. */
function setUp() {
  const directory = tempDir()
  fs.chmodSync(directory, 0o1777)
  const pathOf = (name: string): string => join(directory, name)
  fs.mkdirSync(pathOf(WORKER))
  const time = { now: 0 }
  const openWorker = () => createSharedMemory(directory, () => time.now)
  const worker = openWorker()
  /** Creates a file for a user, or a directory if the name ends with a slash. */
  const leave = (uid: number, ...names: string[]): void => {
    for (const path of names.map(pathOf)) {
      if (path.endsWith('/')) fs.mkdirSync(path)
      else fs.writeFileSync(path, 'data')
      fs.chownSync(path, uid, uid)
    }
  }
  const beginTask = (...names: string[]) => {
    const uid = drawTaskUser()
    const note = worker.noteUser(pathOf(WORKER), uid)
    leave(uid, ...names)
    return { uid, ...note, noteName: `${WORKER}.user-${uid}` }
  }
  const makeRoomAfterGrace = async (asker = worker): Promise<void> => {
    await asker.makeRoom()
    time.now += GRACE_MS
    await asker.makeRoom()
  }
  const entries = (): string[] =>
    fs
      .readdirSync(directory)
      .filter((name) => name !== WORKER)
      .sort()
  return { directory, pathOf, time, worker, openWorker, leave, beginTask, makeRoomAfterGrace, entries }
}

describe('what tasks leave in shared memory', requires('root'), () => {
  it('is removed only while room is lacking, and 15 seconds after the end', async () => {
    const { beginTask, worker, time, entries } = setUp()
    const task = beginTask('result')
    time.now += 10 * GRACE_MS
    task.end()
    time.now += GRACE_MS - 1
    await worker.makeRoom()
    time.now += 1
    beginTask().end()
    expect(entries()).toEqual([task.noteName, 'result'])
    await worker.makeRoom()
    expect(entries()).toEqual([])
  })

  it('causes one warning when it is removed, and none before', async () => {
    const { beginTask, worker, makeRoomAfterGrace, directory } = setUp()
    const warnings = collectWarnings('')
    for (const names of [['first'], ['second'], []]) beginTask(...names).end()
    await worker.makeRoom()
    expect(warnings()).toEqual([])
    await makeRoomAfterGrace()
    await makeRoomAfterGrace()
    expect(warnings()).toEqual([expect.stringContaining(`${directory} was full, so the files of ended tasks`)])
  })

  it.each(['find', 'sh'])('stays, and causes no warning of a removal, on a machine without %s', async (program) => {
    const { beginTask, makeRoomAfterGrace, entries } = setUp()
    const warnings = collectWarnings('')
    beginTask('result').end()
    fakeFs('accessSync', (path, real) => {
      if (String(path).endsWith(`/${program}`)) throw new Error('ENOENT')
      return real()
    })
    await makeRoomAfterGrace()
    expect(entries()).toContain('result')
    expect(warnings()).toEqual([])
  })

  it('gets no note from a worker whose directory has a name of its own', () => {
    const { worker, pathOf, entries } = setUp()
    fs.mkdirSync(pathOf('shop'))
    worker.noteUser(pathOf('shop'), drawTaskUser())
    expect(entries()).toEqual(['shop'])
  })

  it('is removed whatever its names and modes are', async () => {
    const { beginTask, makeRoomAfterGrace, entries, pathOf } = setUp()
    const likeNote = `${WORKER}.user-${drawTaskUser()}`
    const task = beginTask('-rf', 'a b\n$(c)', '.hidden', likeNote, 'closed/', 'closed/deep/', 'closed/deep/file')
    for (const name of ['closed/deep', 'closed']) fs.chmodSync(pathOf(name), 0)
    const other = beginTask()
    const notUtf8 = Buffer.concat([Buffer.from(pathOf('x')), Buffer.of(0xff)])
    fs.writeFileSync(notUtf8, 'data')
    fs.chownSync(notUtf8, other.uid, other.uid)
    const disguised = beginTask(`leastwise-0-gone.user-${drawTaskUser()}`)
    for (const each of [task, other, disguised]) each.end()
    await makeRoomAfterGrace()
    expect(entries()).toEqual([])
  })

  it("leads to no file of others, and to none outside the user's entries", async () => {
    const { beginTask, makeRoomAfterGrace, entries, pathOf, leave } = setUp()
    leave(0, 'host/', 'host/table')
    fs.chmodSync(pathOf('host'), 0o777)
    const task = beginTask('host/result', 'inbox/')
    fs.chmodSync(pathOf('host/result'), 0o400)
    leave(1000, 'desktop', 'inbox/letter')
    for (const [link, target] of [
      ['link', 'host'],
      ['file-link', 'host/result'],
    ] as const) {
      fs.symlinkSync(pathOf(target), pathOf(link))
      fs.lchownSync(pathOf(link), task.uid, task.uid)
    }
    task.end()
    await makeRoomAfterGrace()
    expect(entries()).toEqual(['desktop', 'host', 'inbox', task.noteName])
    expect(['host', 'inbox'].flatMap((name) => fs.readdirSync(pathOf(name)))).toEqual(['result', 'table', 'letter'])
    expect(fs.statSync(pathOf('host/result')).mode & 0o777).toBe(0o400)
  })

  it('stays while the task runs, also between two programs, and without the directory of its worker', async () => {
    const { beginTask, makeRoomAfterGrace, entries, openWorker, pathOf } = setUp()
    const task = beginTask('ring')
    expect(task.dropIfUnused()).toBe(false)
    await makeRoomAfterGrace(openWorker())
    fs.rmdirSync(pathOf(WORKER))
    await makeRoomAfterGrace()
    expect(entries()).toEqual([task.noteName, 'ring'])
  })

  it('stays while its user has a process', async () => {
    const { beginTask, makeRoomAfterGrace, entries } = setUp()
    const task = beginTask('ring')
    const child = spawn('sleep', ['600'], { uid: task.uid, gid: task.uid, cwd: '/', env: { PATH: '/usr/bin:/bin' } })
    onTestFinished(() => void child.kill())
    await once(child, 'spawn')
    task.end()
    await makeRoomAfterGrace()
    expect(entries()).toContain('ring')
    child.kill()
    await once(child, 'exit')
    await makeRoomAfterGrace()
    expect(entries()).toEqual([])
  })

  it('is removed by another worker after a crash, 15 seconds after that worker has noticed it', async () => {
    const { beginTask, entries, openWorker, pathOf, time } = setUp()
    const task = beginTask('pool')
    beginTask()
    fs.rmdirSync(pathOf(WORKER))
    time.now += GRACE_MS
    const successor = openWorker()
    await successor.makeRoom()
    expect(entries()).toEqual([task.noteName, 'pool'])
    time.now += GRACE_MS
    await successor.makeRoom()
    expect(entries()).toEqual([])
  })

  it('is removed by a worker that has restarted with the same directory', async () => {
    const { beginTask, entries, openWorker, pathOf, makeRoomAfterGrace } = setUp()
    beginTask('pool')
    const restarted = openWorker()
    restarted.takeOver(pathOf('leastwise-0-b'))
    await makeRoomAfterGrace(restarted)
    expect(entries()).toContain('pool')
    restarted.takeOver(pathOf(WORKER))
    await makeRoomAfterGrace(restarted)
    expect(entries()).toEqual([])
  })

  it.each([
    ['that a task has written', drawTaskUser(), drawTaskUser(), 0o600],
    ['that others may write, so a task could have linked it', 0, drawTaskUser(), 0o666],
    ['about an ordinary user', 0, 1000, 0o600],
  ])('stays despite a note %s', async (_, author, victim, mode) => {
    const { leave, makeRoomAfterGrace, entries, pathOf } = setUp()
    const note = `leastwise-0-gone.user-${victim}`
    leave(victim, 'data')
    leave(author, note)
    fs.chmodSync(pathOf(note), mode)
    await makeRoomAfterGrace()
    expect(entries()).toEqual(['data', note])
  })

  it('stays if another tmpfs is full, and is found under each spelling of its own', async () => {
    const { beginTask, worker, time, entries, directory } = setUp()
    beginTask('pool').end()
    time.now += GRACE_MS
    await worker.makeRoom(tempDir())
    expect(entries()).toContain('pool')
    await worker.makeRoom(`${directory}/`)
    expect(entries()).toEqual([])
  })
})

describe('the note of a user', requires('root'), () => {
  it('goes at the end of a task that has left nothing, or at a later end if the host has taken the result', () => {
    const { beginTask, entries, pathOf } = setUp()
    const [plain, withResult, withOwnFiles] = [beginTask(), beginTask('result'), beginTask()]
    expect(withOwnFiles.dropIfUnused()).toBe(true)
    for (const task of [plain, withResult]) task.end()
    expect(entries()).toEqual([withResult.noteName, 'result'])
    fs.rmSync(pathOf('result'))
    beginTask().end()
    expect(entries()).toEqual([])
  })

  it('is not written for a worker on another tmpfs, nor through a link in its place', () => {
    const { worker, entries, pathOf } = setUp()
    const [uid, target] = [drawTaskUser(), join(tempDir(), 'file')]
    worker.noteUser(join(tempDir(), WORKER), uid)
    expect(entries()).toEqual([])
    fs.symlinkSync(target, pathOf(`${WORKER}.user-${uid}`))
    worker.noteUser(pathOf(WORKER), uid).end()
    expect(fs.existsSync(target)).toBe(false)
  })

  it('waits for a later end if the directory has over 1,000 entries, so that not each end lists them', () => {
    const { beginTask, entries, leave, time } = setUp()
    leave(0, ...Array.from({ length: 1000 }, (_, at) => `file-${at}`))
    beginTask().end()
    const task = beginTask()
    time.now += 9999
    expect(task.dropIfUnused()).toBe(false)
    task.end()
    expect(entries()).toContain(task.noteName)
    time.now += 1
    beginTask().end()
    expect(entries()).toHaveLength(1000)
  })
})
