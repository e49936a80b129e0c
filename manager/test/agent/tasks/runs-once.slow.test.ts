import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

const value = (): Uint8Array => new Uint8Array([1])

/** A job that records each of its runs. */
function job() {
  const path = join(tempDir(), 'runs')
  appendFileSync(path, '')
  return {
    command: ['/bin/sh', '-c', `echo run >>${path}; exit 3`],
    runs: () => readFileSync(path, 'utf8').split('\n').length - 1,
  }
}

describe('at-most-once execution of tasks', () => {
  it('a task is not run again if release 0.2 stored an out-of-range exit code for that task', async () => {
    const { command, runs } = job()
    const data = tempDir()
    const lines = [
      { format: 'leastwise-task-history', version: 1 },
      ['t1', { state: 'failed', exitCode: 2 ** 31, error: 'exit code 2147483648' }],
    ]
    appendFileSync(join(data, 'tasks.jsonl'), lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
    const worker = await startExecutor(data)
    await worker.apply(secret(value()), task('t1', command, 'running'))
    expect(await worker.endOf('t1')).toMatchObject({ state: 'failed', exitCode: null, error: 'exit code 2147483648' })
    expect(runs()).toBe(0)
  })

  it('a task that ended while no manager was connected is reported after a worker restart, and is not run again', async () => {
    const { command, runs } = job()
    const first = await startExecutor()
    await first.apply(secret(value()), task('t1', command))
    await first.saw('task-ended', 't1')
    await first.stop()

    const second = await startExecutor(first.data)
    await second.apply(secret(value()), task('t1', command))
    expect(await second.endOf('t1')).toMatchObject({ state: 'failed', exitCode: 3, error: 'exit code 3' })
    expect(runs()).toBe(1)
    expect(await second.files.list()).toEqual([])
  })

  it('a task is not run again if its worker was stopped while the task ran', async () => {
    const first = await startExecutor()
    await first.apply(secret(value()), task('t1', ['/bin/sleep', '1000']))
    await first.saw('task-started', 't1')
    await first.stop()

    const second = await startExecutor(first.data)
    await second.apply(secret(value()), task('t1', ['/bin/sleep', '1000']))
    const end = await second.endOf('t1')
    expect(end).toMatchObject({ state: 'failed', error: 'ended by SIGKILL when its worker was stopped' })
    expect(second.announced.filter(({ event }) => event === 'task-started')).toEqual([])
  })

  it("if the worker crashed, the task is not run again and the task's result is reported as unknown", async () => {
    const { command, runs } = job()
    const first = await startExecutor()
    await first.apply(secret(value()), task('t1', ['/bin/sleep', '1000']))
    await first.saw('task-started', 't1')
    // A copy of the files that a worker would leave if it were killed now.
    const left = tempDir()
    copyData(first.data, left)

    const second = await startExecutor(left)
    await second.apply(secret(value()), task('t1', command))
    const end = await second.endOf('t1')
    expect(end).toMatchObject({
      state: 'failed',
      exitCode: null,
      error: expect.stringMatching(/^unknown end: /) as string,
    })
    expect(runs()).toBe(0)
  })

  it("a task that the manager lists as started is not run again, even if the worker's disk was rolled back", async () => {
    const { command, runs } = job()
    const worker = await startExecutor()
    await worker.apply(secret(value()), task('t1', command, 'running'), task('t2', command, 'starting'))
    expect(await worker.endOf('t1')).toMatchObject({
      state: 'failed',
      error: expect.stringMatching(/^unknown end: /) as string,
    })
    expect(await worker.endOf('t2')).toMatchObject({ state: 'failed' })
    expect(runs()).toBe(0)
  })

  it('a restarted worker runs a task that had not started before the worker stopped', async () => {
    const { command, runs } = job()
    const first = await startExecutor()
    const blocking = Array.from({ length: 20 }, (_, at) => task(`before-${at}`, ['/bin/true']))
    await first.apply(secret(value()), ...blocking, task('t1', command))
    await first.stop()
    expect(runs()).toBe(0)

    const second = await startExecutor(first.data)
    await second.apply(secret(value()), task('t1', command))
    expect(await second.endOf('t1')).toMatchObject({ exitCode: 3 })
    expect(runs()).toBe(1)
  })
})

describe('a worker that is given many tasks at once', () => {
  it('the worker handles the end of the first task before it starts the last task', async () => {
    const worker = await startExecutor()
    const all = Array.from({ length: 20 }, (_, at) => task(`t${at}`, ['/bin/true']))
    await worker.apply(secret(value()), ...all)
    await worker.saw('task-ended', 't19')
    const order = worker.announced.map(({ event }) => event)
    expect(order.indexOf('task-ended')).toBeLessThan(order.lastIndexOf('task-started'))
  })

  it('the worker can be stopped before it has started all the tasks', async () => {
    const worker = await startExecutor()
    const all = Array.from({ length: 200 }, (_, at) => task(`t${at}`, ['/bin/sleep', '1000']))
    await worker.apply(secret(value()), ...all)
    await worker.saw('task-started', 't0')
    await worker.stop()
    const startedOnes = worker.announced.filter(({ event }) => event === 'task-started')
    expect(startedOnes.length).toBeLessThan(100)
    expect(await worker.files.list()).toEqual([])
  })
})
