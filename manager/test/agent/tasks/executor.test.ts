import { systemClock } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { openTmpfsMount } from '../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { freshRoot } from '../../../../test/packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createExecutor } from '../../../packages/agent/src/tasks/assignment-executor.ts'
import { openTaskHistory } from '../../../packages/agent/src/tasks/task-history.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

it(
  "a restarted worker runs a task if the previous process stopped while recording the task's start",
  requires('POSIX'),
  async () => {
    const data = tempDir()
    const history = await openTaskHistory(data)
    let stopped: Promise<void> | null = null
    const begin = async (taskId: string): Promise<void> => {
      await history.begin(taskId)
      stopped = first.stop()
    }
    const first = await startExecutor(tempDir(), { history: { ...history, begin } })
    await first.apply(secret(Uint8Array.of(1)), task('t1', ['/bin/sh', '-c', ':']))
    await until('the stop', () => stopped !== null)
    await first.stop()
    await history.close()
    expect(first.told).toEqual([])
    const next = await startExecutor(data)
    await next.apply(secret(Uint8Array.of(1)), task('t1', ['/bin/sh', '-c', ':']))
    expect(await next.endOf('t1')).toMatchObject({ state: 'complete' })
  },
)

describe('the assignments of a worker', requires('tmpfs'), () => {
  it('a worker zeroes the secret bytes in an assignment message after applying the message', async () => {
    const mount = openTmpfsMount(freshRoot())
    const history = await openTaskHistory(tempDir())
    const executor = createExecutor({
      mount,
      programs: null,
      dataDirectory: '/nowhere',
      history,
      echo: null,
      announce: () => undefined,
      clock: systemClock,
    })
    onTestFinished(async () => {
      await executor.wipe()
      await history.close()
      mount[Symbol.dispose]()
    })
    const value = new TextEncoder().encode('marked secret')
    const item = { kind: 'secret', secret: { id: 's1', name: 'db', labels: {}, value } } as const
    const set = { kind: 'complete', appliesTo: '', resultsIn: '1', changes: [{ action: 'update', item }] } as const
    await executor.worker.applyAssignments(set, { signal: new AbortController().signal })
    expect(value.every((byte) => byte === 0)).toBe(true)
  })
})

it(
  'a worker that dies between reporting and storing a result does not run the task again',
  requires('POSIX'),
  async () => {
    const data = tempDir()
    const history = await openTaskHistory(data)
    let finishWrite = (): void => undefined
    const end = async (): Promise<void> => {
      await new Promise<void>((resolve) => {
        finishWrite = resolve
      })
    }
    const first = await startExecutor(tempDir(), { history: { ...history, end } })
    await first.apply(secret(Buffer.from('one')), task('t1', ['true']))
    expect(await first.endOf('t1')).toMatchObject({ state: 'complete' })
    expect(first.announced.map(({ event }) => event)).not.toContain('task-ended')
    await history.close()

    const second = await startExecutor(data)
    await second.apply(secret(Buffer.from('one')), task('t1', ['true']))
    expect(await second.endOf('t1')).toMatchObject({
      state: 'failed',
      error: expect.stringMatching(/^unknown end/) as unknown,
    })
    expect(second.announced.map(({ event }) => event)).not.toContain('task-started')
    finishWrite()
    await first.saw('task-ended', 't1')
  },
)
