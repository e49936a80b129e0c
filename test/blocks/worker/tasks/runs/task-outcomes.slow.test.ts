import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createManualClock, type ReceiveOptions, type StartingTask } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { failWith, mockFs } from '../../../../packages/secrets/node/mock-fs.ts'
import { requires } from '../../../../support/probes.ts'
import { until } from '../../../../support/until.ts'
import { fileOf, openLinkedPair, startReceiver } from '../../support.ts'

type Run = ReceiveOptions['run']

interface Message {
  readonly exitCodes?: readonly (number | null)[]
  readonly blocked?: readonly string[]
  readonly applied?: boolean
}

/** Records the messages of a worker. `poll` causes a round, and returns the request that follows it. */
async function setUp(options: Partial<ReceiveOptions> = {}) {
  const [pair, sent, clock] = [await openLinkedPair(), [] as Message[], createManualClock()]
  pair.net.send = async (message, signal) => {
    sent.push(message)
    return await pair.deliver(message, signal)
  }
  const poll = async (value: string): Promise<Message> => {
    const at = sent.length
    await pair.secrets.put('db', value)
    return await until('the next poll', () => sent[at] ?? null)
  }
  return { ...pair, sent, poll, clock, ...startReceiver({ identity: pair.identity, clock, ...options }) }
}

async function exitCodesOf(run: Run) {
  const { grant, released, sent } = await setUp({ run })
  await grant('a').then(released)
  return sent.find(({ exitCodes }) => exitCodes)?.exitCodes
}

const fail = (cause?: unknown): never => {
  throw new Error('declined', { cause })
}
const exit = async ({ start }: StartingTask, code: number) => await start('sh', ['-c', `exit ${code}`])
const breakIsolation = () => mockFs('accessSync', /\/sh$/, failWith('ENOENT'))

describe('the exit code that a worker reports', requires('tmpfs', 'namespaces'), () => {
  it.each<[number | null, string, Run]>([
    [0, 'returns a number', () => 7],
    [null, 'throws', () => fail()],
    [3, 'returns a child that fails', () => spawn('sh', ['-c', 'exit 3'])],
    [null, 'returns a child that is killed', () => spawn('sh', ['-c', 'kill -9 $$'])],
    [null, 'returns a child that cannot start', () => spawn('/missing')],
    [null, 'rejects with the error of a wrong request', async ({ start }) => await start('true', [], { hide: ['/'] })],
    [0, 'starts a program that succeeds', async (task) => (await exit(task, 0)).child],
    [null, 'ignores that its program is missing', async ({ start }) => await start('/missing').catch(() => 0)],
    [
      3,
      'throws at the exit of its program',
      async (task) => await once((await exit(task, 3)).child, 'exit').then(fail),
    ],
    [null, 'throws while its program runs', async ({ start }) => await start('sleep', ['600']).then(fail)],
    [
      4,
      'starts programs that end with 0, 4, 5 and 0',
      async (task) => {
        for (const code of [0, 4, 5, 0]) await (await exit(task, code)).exited
      },
    ],
  ])('is %s if run %s', async (code, _title, run) => {
    expect(await exitCodesOf(run)).toEqual([code])
  })

  it('is null if a program has run between a failed probe and the rejection with its error', async () => {
    const repair = breakIsolation()
    const run: Run = async (task) => {
      const error = await task.start('true').catch((thrown: unknown) => thrown)
      repair()
      await (await exit(task, 0)).exited
      fail(error)
    }
    expect(await exitCodesOf(run)).toEqual([null])
  })
})

describe('a worker that cannot isolate', requires('tmpfs', 'namespaces'), () => {
  const circular = new Error('circular')
  circular.cause = circular

  it.each<[number | null, string, () => unknown]>([
    [0, 'returns a child that succeeds', () => spawn('true')],
    [1, 'returns a child that fails', () => spawn('false')],
    [null, 'runs a program without returning it', () => execFileSync('true')],
    [null, 'throws the error of another program', () => execFileSync('false')],
    [null, 'throws another error with the same code', () => fail({ code: 'ISOLATION_UNAVAILABLE' })],
    [null, 'throws an error that is its own cause', () => fail(circular)],
  ])('releases a task with the code %s if its fallback %s', async (code, _title, fallback) => {
    breakIsolation()
    expect(await exitCodesOf(async ({ start }) => await start('true').catch(fallback))).toEqual([code])
  })

  it('keeps the grant of a task that never started, says so in each round, and runs it after a restart', async () => {
    breakIsolation()
    const told: string[] = []
    const { grant, granted, poll, runs, secrets, stop, ended, identity } = await setUp({
      run: async ({ start, taskId }) => await (taskId === 'a' ? start('true') : start('true').catch(fail).catch(fail)),
      onError: ({ message }, taskId) => void told.push(taskId ?? message),
    })
    await Promise.all([grant('a'), grant('b')])
    let round = 0
    await until('both names', async () => (await poll(`${(round += 1)}`)).blocked?.length === 2)
    told.length = 0
    await poll('again')
    await secrets.release('a')
    await until('the next report', () => told.some((text) => text.startsWith('1 task')))
    // A round that was under way may repeat the first report.
    const reports = new Set(told.map((text) => text.split(',')[0]))
    expect([...reports]).toEqual(['2 tasks could not start', '1 task could not start'])
    stop.abort()
    await ended
    expect([runs.length, await granted()]).toEqual([2, ['b']])
    expect((await startReceiver({ identity }).started(0)).taskId).toBe('b')
  })

  it('names each of 210 blocked tasks, and reports 210 failures, in requests of less than 16 KiB', async () => {
    breakIsolation()
    const go = new AbortController()
    const going = once(go.signal, 'abort')
    const { grant, granted, poll, runs, sent } = await setUp({
      run: async ({ start, taskId }) =>
        await going.then(async () => (Number(taskId) % 2 ? fail() : await start('true'))),
    })
    await Promise.all(Array.from({ length: 420 }, async (_, at) => await grant(`${at}`)))
    await until('all runs', () => runs.length === 420)
    go.abort()
    await until('the releases', async () => (await granted()).length === 210)
    await until('all names', async () => {
      await poll(`${sent.length}`)
      return new Set(sent.slice(-2).flatMap(({ blocked = [] }) => blocked)).size === 210
    })
    expect(Math.max(...sent.map(({ blocked = [] }) => blocked.length))).toBe(200)
    expect(Math.max(...sent.map((message) => JSON.stringify(message).length))).toBeLessThan(16_384)
  })
})

describe('a worker with a full tmpfs', requires('tmpfs', 'namespaces'), () => {
  const fillTmpfs = () => mockFs('openSync', /\/(?:db|own|\.\.file)$/, failWith('ENOSPC'))
  async function startWaiting() {
    const worker = await setUp()
    const task = await worker.grant('a').then(async () => await worker.started(0))
    const makeRoom = fillTmpfs()
    const outcome = task.start('sh', ['-c', 'exit $(cat "$LEASTWISE_SECRETS_DIR/db")']).then(
      async ({ exited }) => (await exited).code,
      (error: unknown) => error,
    )
    await until('the report', () => worker.errors.some(({ code }) => code === 'MOUNT_FULL'))
    return { ...worker, task, makeRoom, outcome }
  }

  it('gives no receipt until the files have the new value', async () => {
    const { grant, started, poll } = await setUp()
    await grant('a').then(async () => await started(0))
    await poll('1')
    const makeRoom = fillTmpfs()
    expect((await poll('2')).applied).toBe(false)
    makeRoom()
    expect((await poll('3')).applied).toBe(true)
  })

  it('lets start wait with an empty directory and without a receipt, and then gives the newest value', async () => {
    const { task, makeRoom, outcome, poll, clock } = await startWaiting()
    expect([(await poll('7')).applied, readdirSync(task.directory)]).toEqual([false, []])
    makeRoom()
    await clock.advance(2000)
    expect([await outcome, fileOf(task, 'db'), (await poll('8')).applied]).toEqual([7, '7', true])
  })

  it('places the files again for a fallback, if the probe fails after the wait', async () => {
    const { task, makeRoom, outcome, clock } = await startWaiting()
    makeRoom()
    breakIsolation()
    await clock.advance(2000)
    expect([await outcome, fileOf(task, 'db')]).toMatchObject([{ code: 'ISOLATION_UNAVAILABLE' }, 'one'])
  })

  it('ends the wait of start at the release', async () => {
    const { secrets, outcome } = await startWaiting()
    await secrets.release('a')
    expect(await outcome).toMatchObject({ name: 'AbortError' })
  })
})
