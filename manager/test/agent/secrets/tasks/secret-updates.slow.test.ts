import { chmodSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import { systemClock } from 'leastwise/identity/node'
import type { AssignmentChange, SecretReport } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { NO_ISOLATION_CAPABILITIES } from '../../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import type { SecretDeliveryLocation } from '../../../../packages/agent/src/secrets/tasks/delivery-place.ts'
import { createHandlerRegistry } from '../../../../packages/agent/src/tasks/handlers/handler-registry.ts'
import type { HandledTask, TaskHandler } from '../../../../packages/agent/src/tasks/handlers/task-handler.ts'
import { openTaskHistory } from '../../../../packages/agent/src/tasks/task-history.ts'
import { openTaskDirectoriesOnDisk } from '../../../../packages/runner/src/mounts/disk-mount.ts'
import { openDeliveryLocation } from '../../../../packages/runner/src/mounts/mount.ts'
import { secret, startExecutor, task } from '../../../cluster/support/executor-support.ts'

const { signal } = new AbortController()
const value = (text: string, version: number, id?: string): AssignmentChange => secret(Buffer.from(text), version, id)
const drop = (kind: 'secret' | 'task', id: string): AssignmentChange => ({ action: 'remove', item: { kind, id } })

const inMemory = async (dataDirectory: string): Promise<SecretDeliveryLocation> =>
  await openDeliveryLocation({
    ...{ nodeId: `updates-${process.pid}`, chosen: null, dataDirectory, writeToDisk: false, signal },
    announce: () => undefined,
  })
const onDisk = async (dataDirectory: string): Promise<SecretDeliveryLocation> =>
  await Promise.resolve({
    mount: openTaskDirectoriesOnDisk(`${dataDirectory}/tasks`, { mayHoldSecrets: true }),
    capabilities: NO_ISOLATION_CAPABILITIES,
  })

async function startWorker(openPlace = inMemory, handler?: TaskHandler) {
  const data = tempDir()
  const place = await openPlace(data)
  const echo = new PassThrough()
  let printed = ''
  echo.on('data', (bytes: Buffer) => {
    printed += bytes.toString()
  })
  const handlers = createHandlerRegistry()
  if (handler !== undefined) handlers.add(handler)
  const worker = await startExecutor(data, {
    ...place,
    dataDirectory: data,
    echo,
    clock: systemClock,
    share: [dirname(process.execPath)],
    handlers,
  })
  const reports: string[] = []
  const reading = new AbortController()
  const read = async (): Promise<void> => {
    for (;;) {
      const news: readonly SecretReport[] = (await worker.worker.secretReports?.take({ signal: reading.signal })) ?? []
      reports.push(...news.map(({ secretId, version, state }) => `${secretId} ${version} ${state}`))
    }
  }
  read().catch(() => undefined)
  onTestFinished(async () => {
    await worker.stop()
    reading.abort()
    await place.mount.remove()
  })
  const prints = async (text: string): Promise<void> => {
    await until(`"${text}" in ${printed}`, () => printed.includes(text))
  }
  return { ...worker, place, reports, prints, printed: () => printed }
}

/** Prints the values unchanged, which is masked, and in capitals, which is not. */
const SHOWS =
  'trap "echo told" HUP; while sleep 0.02; do v=$(cat "$LEASTWISE_SECRETS_DIR"/*); echo "[$v]"; echo "<$v>" | tr a-z A-Z; done'
const HUP = { 'leastwise.signal': 'HUP' }
const SPEC = { 'leastwise.spec': '{}' }
const TEMPLATE = { 'leastwise.templates': JSON.stringify({ 'a.json': ['["', { file: 'db', as: 'json' }, '"]'] }) }

describe.each([
  ['in memory', inMemory],
  ['on a disk, to develop', onDisk],
])('a secret update for a running task (files %s)', (_, openPlace) => {
  it("the new value appears in the task's secret file, and the program gets a signal", async () => {
    const worker = await startWorker(openPlace)
    await worker.apply(value('one', 1), task('t1', ['sh', '-c', SHOWS], 'assigned', HUP))
    await worker.prints('<ONE>')
    await worker.apply(value('two', 2))
    await worker.prints('<TWO>')
    await worker.prints('told')
    await until('the end of the former value', () => worker.reports.includes('s1 1 wiped'))
    expect(worker.reports).toEqual(['s1 1 held', 's1 1 taken', 's1 2 held', 's1 2 taken', 's1 1 wiped'])
    await worker.apply(drop('task', 't1'), drop('secret', 's1'))
    await until('the end of the value', () => worker.reports.includes('s1 2 wiped'))
    expect(worker.printed()).toContain('<ONE>')
    const kept: Uint8Array[] = []
    for await (const batch of worker.worker.taskOutput?.('t1', { since: 0, follow: false, signal }) ?? [])
      kept.push(...batch.map(({ data }) => data))
    expect(Buffer.concat(kept).toString()).toMatch(/\[\*\*\*\]/)
    expect(Buffer.concat(kept).toString() + worker.printed()).not.toMatch(/one|two/)
    expect(await worker.place.mount.list()).toEqual([])
  })
})

describe('a running task', () => {
  it('during a rotation, the task has files for both the old and the new value', async () => {
    const worker = await startWorker()
    await worker.apply(value('one', 1), task('t1', ['sh', '-c', SHOWS]))
    await worker.prints('<ONE>')
    await worker.apply(value('two', 2, 's1.next'))
    await worker.prints('<ONETWO>')
    await worker.apply(drop('secret', 's1.next'), value('two', 2), value('one', 1, 's1.previous'))
    await worker.prints('<TWOONE>')
    await worker.apply(drop('secret', 's1.previous'))
    await worker.prints('<TWO>')
  })

  it('the task keeps its secret value if the manager sends an older version, or sends a secret that is granted to no task', async () => {
    const worker = await startWorker()
    await worker.apply(value('two', 2), task('t1', ['sh', '-c', SHOWS]))
    await worker.prints('<TWO>')
    await worker.apply(value('one', 1), value('stray', 1, 's9'))
    const refused = worker.announced.filter(({ event }) => event === 'secret-refused')
    expect(refused).toEqual([
      { event: 'secret-refused', secretId: 's1', valueVersion: 1, reason: 'older' },
      { event: 'secret-refused', secretId: 's9', reason: 'not-granted' },
    ])
    await until('the refusal', () => worker.reports.includes('s1 1 refused'))
    await worker.apply(value('three', 3))
    await worker.prints('<THREE>')
    expect(worker.printed()).not.toContain('ONE')
  })

  it('a task gets a new version of a secret even if the value is unchanged', async () => {
    const worker = await startWorker()
    await worker.apply(value('one', 1), task('t1', ['sh', '-c', SHOWS]))
    await worker.prints('<ONE>')
    await worker.apply(value('one', 2))
    await until('the end of the former version', () => worker.reports.includes('s1 1 wiped'))
    expect(worker.reports).toContain('s1 2 held')
  })

  it('a reload signal does not end a program that has no handler for that signal', async () => {
    const worker = await startWorker()
    const waits = 'while [ "$(cat "$LEASTWISE_SECRETS_DIR/db")" != end ]; do sleep 0.02; done'
    await worker.apply(value('one', 1), task('t1', ['sh', '-c', `echo ready; ${waits}`], 'assigned', HUP))
    await worker.prints('ready')
    await worker.apply(value('two', 2))
    await worker.saw('signal-unhandled', 't1')
    await until('the refusal', () => worker.reports.includes('s1 2 refused'))
    await worker.apply(value('end', 3))
    expect(await worker.endOf('t1')).toMatchObject({ state: 'complete' })
    expect(worker.reports).not.toContain('s1 2 taken')
  })

  it('after the reload signal, the program gets the updated secret both through a relative path and through require()', async () => {
    const worker = await startWorker()
    const script = `process.chdir(process.env.LEASTWISE_SECRETS_DIR)
      const path = process.env.LEASTWISE_SECRETS_DIR + '/a.json'
      const load = () => {
        delete require.cache[require.resolve(path)]
        console.log((fs.readFileSync('db') + ' ' + require(path)[0]).toUpperCase(), fs.readdirSync('.').filter((one) => one[0] !== '.').join())
      }
      process.on('SIGHUP', load); load(); setInterval(() => {}, 1000)`
    await worker.apply(
      value('one', 1),
      task('t1', [process.execPath, '-e', script], 'assigned', { ...HUP, ...TEMPLATE }),
    )
    await worker.prints('ONE ONE a.json,db\n')
    await worker.apply(value('two', 2), value('one', 1, 's1.previous'))
    await worker.prints('TWO TWO a.json,db,db.previous\n')
    await worker.apply(value('three', 3), drop('secret', 's1.previous'))
    await worker.prints('THREE THREE a.json,db\n')
    expect(worker.printed().split('\n')).toHaveLength(4)
  })

  it("a secret value that is invalid for the task's template is reported as refused, and the next valid value is delivered", async () => {
    const worker = await startWorker()
    await worker.apply(
      value('one', 1),
      task('t1', ['sh', '-c', SHOWS], 'assigned', TEMPLATE),
      task('t2', ['sleep', '1000']),
    )
    await worker.saw('task-started', 't2')
    await worker.apply(secret(new Uint8Array([0xff]), 2))
    await until('the receipts', () => worker.reports.includes('s1 2 refused') && worker.reports.includes('s1 2 held'))
    expect(worker.announced.filter(({ event }) => event === 'secrets-delayed')).toMatchObject([
      { taskId: 't1', code: 'TEMPLATE_VALUE_UNFIT', message: expect.stringMatching(/^a\.json: in line 1,/) as unknown },
    ])
    await worker.apply(value('three', 3))
    await worker.prints('<["THREE"]THREE>')
  })

  it("the task fails if its secret files are deleted and cannot be restored in the task's mount namespace", async (context) => {
    const worker = await startWorker()
    context.skip(worker.place.capabilities.levels[0] !== 'namespace', 'this machine allows no namespaces')
    await worker.apply(value('one', 1), task('t1', ['sh', '-c', SHOWS]))
    await worker.prints('<ONE>')
    const directory = join(worker.place.mount.root, 't1')
    for (const name of ['', ...readdirSync(directory).filter((one) => /^\.\.\d/.test(one))])
      chmodSync(join(directory, name), 0o700)
    rmSync(directory, { recursive: true })
    expect(await worker.endOf('t1')).toMatchObject({
      state: 'failed',
      error: expect.stringContaining('files were deleted') as unknown,
    })
    expect(worker.announced.map(({ event }) => event)).not.toContain('files-put-back')
    expect(await worker.place.mount.list()).toEqual([])
  })

  it('a task is refused if its reload signal is one that programs cannot handle', async () => {
    const worker = await startWorker()
    await worker.apply(value('one', 1), task('t1', ['true'], 'assigned', { 'leastwise.signal': 'KILL' }))
    const { state, error } = await worker.endOf('t1')
    expect([state, error]).toEqual(['rejected', expect.stringMatching(/^TASK_INVALID/)])
  })
})

it('after a crash, the restarted worker reports that the tasks from before the crash no longer hold any secret', async () => {
  const data = tempDir()
  const history = await openTaskHistory(data)
  await Promise.all([history.begin('removed'), history.begin('t1')])
  await history.end('t1', { state: 'complete', exitCode: 0, error: '' })
  await history.close()
  const { apply, worker } = await startExecutor(data)
  const wiped = async (): Promise<unknown> => await worker.secretReports?.take({ signal })
  expect(await wiped()).toMatchObject([{ taskId: 'removed', secretId: 'all', state: 'wiped' }])
  await apply(value('one', 1), task('t1', ['true'], 'running'))
  expect(await wiped()).toMatchObject([{ taskId: 't1', secretId: 'all', state: 'wiped' }])
})

describe('a task handler that watches a secret', () => {
  it('secrets.watch yields each new value in order, and task.secret returns the newest value', async () => {
    const seen: string[] = []
    const worker = await startWorker(inMemory, async ({ secret: newest, secrets }) => {
      for await (const one of secrets.watch('db')) {
        seen.push(one.toString())
        expect(newest('db')).toBe(one)
        if (seen.length === 3) return
      }
    })
    await worker.apply(value('one', 1), task('t1', [], 'assigned', { 'leastwise.spec': '{}' }))
    for (const [at, text] of ['two', 'three'].entries()) {
      await until('a value', () => seen.length === at + 1)
      await worker.apply(value(text, at + 2))
    }
    expect(await worker.endOf('t1')).toMatchObject({ state: 'complete' })
    expect(seen).toEqual(['one', 'two', 'three'])
    expect(worker.reports.filter((report) => report.endsWith('taken'))).toEqual(['s1 1 taken', 's1 2 taken'])
  })
})

describe('confirmation of a new secret version by a task handler', () => {
  /** Starts a function that waits, so that the test can act in its place. */
  async function startFunction(labels: Readonly<Record<string, string>> = {}) {
    const tasks: HandledTask[] = []
    const worker = await startWorker(inMemory, async (one) => {
      tasks.push(one)
      await new Promise(() => undefined)
    })
    await worker.apply(value('one', 1), task('t1', [], 'assigned', { ...SPEC, ...TEMPLATE, ...labels }))
    const update = async (text = 'two'): Promise<void> => {
      await worker.apply(value(text, 2))
      await until('the new version', () => worker.reports.includes('s1 2 held'))
    }
    const isTaken = async (): Promise<boolean> => {
      await new Promise(setImmediate)
      return worker.reports.includes('s1 2 taken')
    }
    return { own: await until('the function', () => tasks[0] ?? null), update, isTaken }
  }

  it('the new version is confirmed once the handler has read each of its previously read secret files again', async () => {
    const { own, update, isTaken } = await startFunction()
    own.secret('db')
    own.secret('a.json')
    await update()
    own.secret('db')
    expect(await isTaken()).toBe(false)
    own.secret('a.json')
    expect(await isTaken()).toBe(true)
  })

  it('a new secret version with an unchanged value is confirmed even if the handler does not read that version', async () => {
    const { own, update, isTaken } = await startFunction()
    own.secret('db')
    await update('one')
    expect(await isTaken()).toBe(true)
  })

  it('the new version is confirmed once every secrets.watch loop in the handler has received that version and requests the next value', async () => {
    const { own, update, isTaken } = await startFunction()
    const loops = ['db', 'a.json'].map((name) => own.secrets.watch(name))
    for (const loop of loops) await loop.next()
    await update()
    for (const loop of loops) {
      expect(String((await loop.next()).value)).toContain('two')
      expect(await isTaken()).toBe(false)
      void loop.next()
    }
    expect(await isTaken()).toBe(true)
  })

  it('a new secret version is not confirmed if the handler exits its watch loop on receiving the new value', async () => {
    const { own, update, isTaken } = await startFunction()
    const loop = own.secrets.watch('db')
    await loop.next()
    await update()
    await loop.next()
    await loop.return?.()
    expect(await isTaken()).toBe(false)
  })

  it('the new version is confirmed once the handler has started a program with that version and all earlier programs have ended', async () => {
    const { own, update, isTaken } = await startFunction()
    const stop = new AbortController()
    const older = own.spawn('sleep', ['1000'], { signal: stop.signal })
    await own.spawn('true')
    await update()
    await own.spawn('true')
    expect(await isTaken()).toBe(false)
    stop.abort()
    await older
    expect(await isTaken()).toBe(true)
  })

  it('the version is confirmed when the program that the handler started has received the reload signal', async () => {
    const { own, update, isTaken } = await startFunction(HUP)
    const program = own.spawn('sh', [
      '-c',
      'trap \'cat "$LEASTWISE_SECRETS_DIR/db"; exit\' HUP; while sleep 0.02; do :; done',
    ])
    await own.spawn('true')
    await update()
    expect((await program).stdout).toBe('two')
    expect(await isTaken()).toBe(true)
  })
})
