import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createManualClock, type ReceiveOptions, receiveSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { fileOf, openLinkedPair, startReceiver } from '../../support.ts'

/** Each task runs until the test calls its function in `finish`. It ignores its signal. */
async function setUp(options: Partial<ReceiveOptions> = {}, { withAsk = false } = {}) {
  const [pair, clock, finish] = [await openLinkedPair(), createManualClock(), [] as (() => void)[]]
  const run = async () => await new Promise<void>((resolve) => finish.push(resolve))
  const receiver = startReceiver({ identity: pair.identity, clock, run, ...(withAsk && { ask: pair.ask }), ...options })
  onTestFinished(() => {
    pair.identity.isEvicted = true
    for (const end of finish) end()
    receiver.stop.abort()
  })
  /** Lets the time pass until the condition holds. */
  const passUntil = async (what: string, holds: () => boolean | Promise<boolean>) =>
    await until(what, async () => await clock.advance(5000).then(holds))
  return { ...pair, ...receiver, clock, finish, passUntil }
}
const down = async () => await Promise.reject(new Error('the manager is down'))

describe('a worker without ask', () => {
  it('releases a task that ends or fails, and runs it again for a new grant', requires('tmpfs'), async () => {
    const run: ReceiveOptions['run'] = async ({ taskId }) => taskId === 'fails' && (await down())
    const { grant, released, runs, errors } = await setUp({ run })
    for (const taskId of ['ends', 'fails', 'fails']) await grant(taskId).then(released)
    expect([runs.map(({ taskId }) => taskId), errors.length]).toEqual([['ends', 'fails', 'fails'], 2])
    expect(runs.filter(({ directory }) => existsSync(directory))).toEqual([])
  })

  it(
    'releases a task that has ended while the manager was down, and runs it only once',
    requires('tmpfs'),
    async () => {
      const { net, deliver, secrets, grant, granted, started, runs, errors, finish, passUntil } = await setUp()
      await grant('a').then(async () => await started(0))
      net.send = down
      await secrets.put('db', 'two')
      await until('the outage', () => errors.length > 0)
      finish[0]!()
      await passUntil('failed reports', () => errors.length > 4)
      expect(await granted()).toEqual(['a'])
      net.send = deliver
      await passUntil('the release', async () => (await granted()).length === 0)
      expect(runs).toHaveLength(1)
    },
  )

  it(
    'repeats a report that hangs, and does not release the next grant with one that arrives late',
    requires('tmpfs'),
    async () => {
      const { net, deliver, secrets, grant, granted, released, started, errors, finish, passUntil } = await setUp()
      const lost: object[] = []
      net.send = async (message, signal) => {
        if (!('ended' in message) || lost.push(message) > 1) return await deliver(message, signal)
        await once(signal, 'abort')
        throw signal.reason
      }
      await grant('a').then(async () => await started(0))
      finish[0]!()
      await passUntil('the time limit', () => errors.length > 0)
      await secrets.put('db', 'two').then(released)
      await grant('a').then(async () => await started(1))
      await deliver(lost[0]!, new AbortController().signal)
      expect(await granted()).toEqual(['a'])
    },
  )

  it(
    'reports a task again whose release a restore has undone before the worker saw it',
    requires('tmpfs'),
    async () => {
      const { net, deliver, grant, granted, started, runs, finish, passUntil } = await setUp()
      let reports = 0
      net.send = async (message, signal) => {
        if (!('ended' in message)) return await deliver({ after: '' }, signal)
        return (reports += 1) === 1 ? '{}' : await deliver(message, signal)
      }
      await grant('a').then(async () => await started(0))
      finish[0]!()
      await passUntil('the release', async () => (await granted()).length === 0)
      expect([runs.length, reports > 1]).toEqual([1, true])
    },
  )

  it(
    'makes a last report when it stops, and keeps the grant of a task that the stop has ended',
    requires('tmpfs'),
    async () => {
      const { net, deliver, grant, granted, started, errors, finish, stop, ended } = await setUp()
      for (const [at, taskId] of ['done', 'stopped'].entries()) await grant(taskId).then(async () => await started(at))
      net.send = async (message, signal) => await ('ended' in message ? down() : deliver(message, signal))
      finish[0]!()
      await until('the failed report', () => errors.length > 0)
      net.send = deliver
      stop.abort()
      finish[1]!()
      expect([await ended, await granted()]).toEqual(['stopped', ['stopped']])
    },
  )

  it('fails at once without a tmpfs, and names secrets.read', async () => {
    const { identity } = await openLinkedPair()
    const ended = receiveSecrets({ identity, run: () => undefined, tmpfs: import.meta.dirname })
    await expect(ended).rejects.toThrow(/^receiveSecrets: .* secrets\.read$/)
    await expect(receiveSecrets({ identity, run: () => undefined, tmpfs: tempDir() })).rejects.toThrowCode('NOT_TMPFS')
  })

  it('is refused for an identity without url, and for a negative grace', async () => {
    const { identity } = await openLinkedPair()
    const [run, mock] = [() => undefined, Object.fromEntries(Object.entries(identity)) as typeof identity]
    await expect(receiveSecrets({ identity: mock, run })).rejects.toThrow('open the identity with url')
    await expect(receiveSecrets({ identity, run, stopGraceMs: -1 })).rejects.toThrow('stopGraceMs')
  })
})

describe('the grace of a task', requires('tmpfs'), () => {
  it('keeps its files for ten seconds, and its next grant waits until they are wiped', async () => {
    const { secrets, grant, started, runs, clock } = await setUp()
    const first = await grant('a').then(async () => await started(0))
    await secrets.release('a').then(async () => await grant('a'))
    await grant('b').then(async () => await started(1))
    await clock.advance(9999)
    expect([first.signal.aborted, fileOf(first, 'db'), runs.map(({ taskId }) => taskId)]).toEqual([
      true,
      'one',
      ['a', 'b'],
    ])
    await clock.advance(1)
    expect([(await started(2)).taskId, existsSync(first.directory)]).toEqual(['a', false])
  })

  it('ends when the task has stopped, and a grant that was released while it waited never runs', async () => {
    const { secrets, grant, granted, started, runs, finish } = await setUp()
    await grant('a').then(async () => await started(0))
    for (const [at, other] of ['b', 'c'].entries()) {
      await secrets.release('a').then(async () => await grant('a'))
      await grant(other).then(async () => await started(at + 1))
    }
    finish[0]!()
    await started(3)
    await nextTurn()
    expect([runs.map(({ taskId }) => taskId), await granted()]).toEqual([
      ['a', 'b', 'c', 'a'],
      ['a', 'b', 'c'],
    ])
  })

  it('is followed by a new run if a restore brings its grant back meanwhile', async () => {
    const { table, open, net, secrets, grant, started, finish, passUntil, runs } = await setUp({ stopGraceMs: 1e9 })
    const [first, restore] = [await grant('a').then(async () => await started(0)), table.save()]
    await secrets.release('a')
    await until('the signal', () => first.signal.aborted)
    await secrets.close()
    restore()
    net.secrets = await open()
    await grant('b')
    await passUntil('the other task', () => runs.length === 2)
    finish[0]!()
    await until('the wiping', () => !existsSync(first.directory))
    await net.secrets.put('other', 'x').then(async () => await grant('c', 'other'))
    await started(3)
    expect(runs.map(({ taskId }) => taskId).sort()).toEqual(['a', 'a', 'b', 'c'])
  })

  it('delays the end of a stopped worker, but not beyond an eviction', async () => {
    const { identity, grant, started, clock, stop, ended } = await setUp({ stopGraceMs: 3_600_000 })
    const task = await grant('a').then(async () => await started(0))
    stop.abort()
    await until('the signal', () => task.signal.aborted)
    await clock.advance(1000)
    expect(fileOf(task, 'db')).toBe('one')
    identity.isEvicted = true
    await clock.advance(1000)
    expect([await ended, existsSync(task.directory)]).toEqual(['evicted', false])
  })
})

describe('a worker with ask', () => {
  it('fails at once without a tmpfs', async () => {
    const { identity, ask } = await openLinkedPair()
    const ended = receiveSecrets({ identity, ask, run: () => undefined, tmpfs: import.meta.dirname })
    await expect(ended).rejects.toThrow(/^receiveSecrets: .* secrets\.read$/)
  })

  it('keeps the grant of a finished task, gives no grace, and does not wait for run', requires('tmpfs'), async () => {
    const { secrets, grant, granted, started, finish, stop, ended } = await setUp({}, { withAsk: true })
    for (const [at, taskId] of ['a', 'b', 'c'].entries()) await grant(taskId).then(async () => await started(at))
    const [a, b] = [await started(0), await started(1)]
    finish[0]!()
    await secrets.release('b')
    await until('the wiping', () => !existsSync(a.directory) && !existsSync(b.directory))
    stop.abort()
    expect([await ended, await granted()]).toEqual(['stopped', ['a', 'c']])
  })
})

describe('a ChildProcess that run returns', requires('tmpfs'), () => {
  /** The child prints a line at its start, and one for each SIGTERM. It ends with its input. */
  async function startChild(withAsk: boolean, hasSignal = false) {
    let [child, output] = [undefined as ChildProcess | undefined, '']
    const run: ReceiveOptions['run'] = ({ signal }) => {
      const script = 'trap "echo term" TERM; echo ready; until read -r line; do :; done'
      child = spawn('sh', ['-c', script], { ...(hasSignal && { signal }) })
      child.stdout?.on('data', (bytes) => (output += String(bytes)))
      return child
    }
    const worker = await setUp({ run }, { withAsk })
    onTestFinished(() => void child?.kill('SIGKILL'))
    await worker.grant('a')
    await until('the child', () => output !== '')
    return { ...worker, child: child!, task: await worker.started(0), output: () => output }
  }

  it('keeps its task and its files until it ends', async () => {
    const { child, task, released } = await startChild(false)
    expect([fileOf(task, 'db'), task.signal.aborted]).toEqual(['one', false])
    child.stdin?.end('\n')
    await released()
  })

  it.each([false, true])('gets one SIGTERM, and SIGKILL after the grace (own signal: %s)', async (hasSignal) => {
    const { secrets, child, clock, output, errors } = await startChild(false, hasSignal)
    await secrets.release('a')
    await until('SIGTERM', () => output() !== 'ready\n')
    await clock.advance(10_000)
    await until('SIGKILL', () => child.signalCode === 'SIGKILL')
    expect([output(), errors]).toEqual(['ready\nterm\n', []])
  })

  it('ends with its task also under a worker with ask and without stopGraceMs', async () => {
    const { child, task, stop, ended } = await startChild(true)
    expect(fileOf(task, 'db')).toBe('one')
    stop.abort()
    expect(await ended).toBe('stopped')
    await until('SIGKILL', () => child.signalCode === 'SIGKILL')
  })

  it('fails its task, and not the worker, if it cannot be started', async () => {
    const { grant, released, errors } = await setUp({ run: () => spawn('/missing/program') })
    await grant('a').then(released)
    expect(errors).toMatchObject([{ code: 'ENOENT' }])
  })
})
