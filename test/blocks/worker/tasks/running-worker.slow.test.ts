import { once } from 'node:events'
import { chmodSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { createManualClock, type ReceiveOptions, receiveSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { breakWrapper } from '../../../support/broken-wrapper.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { fileOf, openLinkedPair, startReceiver } from '../support.ts'

/** A worker with the running task `service`. `receiptAfter` returns whether the round of a change ends in a receipt. */
async function setUp(options: Partial<ReceiveOptions> = {}) {
  const [pair, clock, receipts] = [await openLinkedPair(), createManualClock(), [] as unknown[]]
  pair.net.send = async (message, signal) => {
    if ('applied' in message) receipts.push(message.applied)
    return await pair.deliver(message, signal)
  }
  const receiptAfter = async (change: () => Promise<unknown>): Promise<unknown> => {
    const at = receipts.length
    await change()
    await until('the next poll', () => receipts.length > at)
    return receipts[at]
  }
  await pair.grant('service')
  const worker = startReceiver({ identity: pair.identity, clock, ...options })
  await until('the second poll', () => receipts.length > 1)
  const put = async (value: string) => await receiptAfter(async () => await pair.secrets.put('db', value))
  return { ...pair, ...worker, clock, receiptAfter, put, service: await worker.started(0) }
}

describe('a draining worker', requires('tmpfs'), () => {
  it('updates running tasks, and leaves a new grant without files or a receipt to its next start', async () => {
    const { stop, ended, service, put, receiptAfter, grant, granted, runs, clock } = await setUp({ drainMs: 5000 })
    stop.abort()
    expect([await put('two'), fileOf(service, 'db')]).toEqual([true, 'two'])
    expect(await receiptAfter(async () => await grant('late'))).toBe(false)
    expect(readdirSync(dirname(dirname(service.directory)))).toHaveLength(1)
    await clock.advance(4999)
    expect(service.signal.aborted).toBe(false)
    await clock.advance(1)
    expect([await ended, runs.length, (await granted()).sort()]).toEqual(['stopped', 1, ['late', 'service']])
  })

  it.each(['stopped', 'evicted'])('ends as %s before its time, after a release or an eviction', async (end) => {
    const { stop, ended, service, secrets, identity } = await setUp({ drainMs: 5000 })
    stop.abort()
    identity.isEvicted = end === 'evicted'
    await (identity.isEvicted ? secrets.put('db', 'two') : secrets.release('service'))
    expect([await ended, existsSync(service.directory)]).toEqual([end, false])
  })

  it.each([
    ['the server is back', 1000, []],
    ['its time is over', 5000, ['service']],
  ])('repeats the report of a finished task until %s', async (_until, outageMs, kept) => {
    const job = new AbortController()
    const run = async (): Promise<unknown> => await once(job.signal, 'abort')
    const { stop, ended, net, deliver, errors, granted, clock } = await setUp({ drainMs: 5000, run })
    net.send = async () => await Promise.reject(new Error('the server is down'))
    stop.abort()
    job.abort()
    await until('two failed reports', () => errors.length > 1)
    if (kept.length === 0) net.send = deliver
    await clock.advance(outageMs)
    expect([await ended, await granted()]).toEqual(['stopped', kept])
  })

  it('starts nothing if its signal has aborted before the call', async () => {
    const { identity, grant } = await openLinkedPair()
    await grant('job')
    const { ended, runs } = startReceiver({ identity, signal: AbortSignal.abort(), drainMs: 600_000 })
    expect([await ended, runs]).toEqual(['stopped', []])
  })

  it.each([-1, 0.5, Number.NaN, '5000'])('is refused with the drainMs %j', async (drainMs) => {
    const { identity } = await openLinkedPair()
    await expect(receiveSecrets({ identity, run: () => 0, drainMs: drainMs as number })).rejects.toThrow('drainMs')
  })
})

describe('the files of a task', requires('tmpfs'), () => {
  it('come back on a busy worker after ten seconds, and are not checked with each job', async () => {
    const { service, receiptAfter, grant, clock } = await setUp()
    chmodSync(service.directory, 0o700)
    rmSync(`${service.directory}/db`)
    await receiptAfter(async () => await grant('first'))
    await clock.advance(10_000)
    expect(readdirSync(service.directory)).toEqual([])
    await receiptAfter(async () => await grant('second'))
    expect(fileOf(service, 'db')).toBe('one')
  })
})

describe('a program of task.start', requires('tmpfs', 'namespaces'), () => {
  it(
    'runs on after a logout has removed its files, with one error that has no task, and no receipt',
    requires('root'),
    async () => {
      const told: unknown[][] = []
      const { service, put } = await setUp({ onError: (...given) => void told.push(given) })
      const { child, exited } = await service.start('sh', ['-c', 'echo; read -r line'], { stdio: 'pipe' })
      await once(child.stdout!, 'data')
      // The first argument with this beginning is the program's directory. Its parent has the files of all programs.
      const root = dirname(child.spawnargs.find((word) => word.startsWith('/dev/shm/leastwise-'))!)
      expect(root).toMatch(/^\/dev\/shm\/leastwise-[^/]+$/)
      rmSync(root, { recursive: true })
      expect([await put('two'), await put('three')]).toEqual([false, false])
      expect(told).toMatchObject([[{ code: 'MOUNT_FAILED' }]])
      child.stdin?.end('\n')
      expect([(await exited).code, await put('four')]).toEqual([0, true])
    },
  )

  it('has its isolation again when a fault of the machine has passed', async () => {
    const { service, grant, put, errors } = await setUp({
      run: async ({ taskId, start, signal }) => await (taskId === 'job' ? start('true') : once(signal, 'abort')),
    })
    const isInNamespace = async () => (await (await service.start('sh', ['-c', '[ $PPID = 1 ]'])).exited).code === 0
    expect(await isInNamespace()).toBe(true)
    const repair = breakWrapper(32, '--kill-child')
    await grant('job')
    let round = 0
    await until('the blocked task', async () => {
      await put(`${(round += 1)}`)
      return errors.some(({ message }) => message.startsWith('1 task could not start'))
    })
    repair()
    expect(await isInNamespace()).toBe(true)
  })
})
