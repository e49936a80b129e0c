import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createManualClock, type StartingTask, type StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { until } from '../../../../support/until.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

/** Starts a worker with one task, whose `run` never ends. So only the grace period ends that task. */
async function setUp(stopGraceMs: number) {
  const pair = await openLinkedPair()
  const clock = createManualClock()
  const run = async (): Promise<void> => await new Promise(() => undefined)
  const receiver = startReceiver({ identity: pair.identity, clock, stopGraceMs, run })
  onTestFinished(async () => {
    pair.identity.isEvicted = true
    receiver.stop.abort()
    await clock.advance(1000)
  })
  await pair.grant('a')
  const task = await receiver.started(0)
  const release = async (): Promise<void> => {
    await pair.secrets.release('a')
    await until('the stop', () => task.signal.aborted)
  }
  /** Checks that the task keeps its files for exactly this time. */
  const expectEndAfter = async (ms: number): Promise<void> => {
    await clock.advance(ms - 1)
    expect(existsSync(task.directory)).toBe(true)
    await clock.advance(1)
    await until('the wipe', () => !existsSync(task.directory))
  }
  return { ...pair, ...receiver, clock, task, release, expectEndAfter }
}

/** Starts a program that ignores SIGTERM, and ends with 7 on SIGQUIT. */
async function startDaemon({ start }: StartingTask, options: StartOptions) {
  const script = 'trap "" TERM; trap "exit 7" QUIT; echo up; read -r line'
  const program = await start('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'ignore'], ...options })
  await once(program.child.stdout!, 'data')
  return program
}

describe('stopSignal and stopGraceMs of task.start', requires('namespaces'), () => {
  it('give a task the longest grace period of its programs', async () => {
    const { task, release, expectEndAfter } = await setUp(500)
    const programs = [await startDaemon(task, { stopGraceMs: 60_000 }), await startDaemon(task, {})]
    await release()
    await expectEndAfter(60_000)
    for (const { exited } of programs) expect(await exited).toEqual({ code: null, signal: 'SIGKILL' })
  })

  it('may shorten the grace period, and do not count for a program that has failed to start or has ended', async () => {
    const { task, release, expectEndAfter } = await setUp(10_000)
    await expect(task.start('/missing', [], { stopGraceMs: 60_000 })).rejects.toMatchObject({ code: 'ENOENT' })
    await (await task.start('true', [], { stopGraceMs: 60_000 })).exited
    await startDaemon(task, { stopGraceMs: 2000 })
    await release()
    await expectEndAfter(2000)
  })

  it('leave the rest of the grace period to run, after the stop signal has ended the program', async () => {
    const { task, grant, started, release, expectEndAfter } = await setUp(0)
    const program = await startDaemon(task, { stopSignal: 'SIGQUIT', stopGraceMs: 5000 })
    await release()
    expect(await program.exited).toEqual({ code: 7, signal: null })
    // Each new set tells the released task to stop again.
    await grant('b')
    await started(1)
    await expectEndAfter(5000)
  })

  it('delay the end of a worker that has no grace period itself', async () => {
    const { task, stop, ended, expectEndAfter } = await setUp(0)
    await startDaemon(task, { stopGraceMs: 5000 })
    stop.abort()
    await until('the stop', () => task.signal.aborted)
    await expectEndAfter(5000)
    expect(await ended).toBe('stopped')
  })

  it('are refused with a wrong value, which changes nothing', async () => {
    const { task, release, expectEndAfter } = await setUp(500)
    const expectRefusal = async (name: string, value: unknown): Promise<void> => {
      const starting = startDaemon(task, { stopGraceMs: 60_000, [name]: value })
      await expect(starting).rejects.toThrow(TypeError)
      await expect(starting).rejects.toThrow(`task.start: ${name}`)
    }
    for (const value of ['SIGSTOPP', 'QUIT', 'sigquit', 'SIGKILL', 'SIGSTOP', 'constructor', '', 3, null])
      await expectRefusal('stopSignal', value)
    for (const value of ['5000', Number.NaN, -1, 0.5, 2 ** 31, Infinity, 5000n, null])
      await expectRefusal('stopGraceMs', value)
    await release()
    await expectEndAfter(500)
  })
})
