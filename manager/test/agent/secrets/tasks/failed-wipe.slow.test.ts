import { describe, expect, it } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { until } from '../../../../../test/support/until.ts'
import { secret, startExecutor, task } from '../../../cluster/support/executor-support.ts'

describe("the secret files of a worker's tasks", requires('POSIX'), () => {
  it("a worker keeps running if a removed task's secret files cannot be wiped, and wipes the files later", async () => {
    const { apply, files, stuck, saw } = await startExecutor()
    await apply(secret(new Uint8Array([1])), task('t1', ['/bin/sleep', '1000']), task('t2', ['/bin/sleep', '1000']))
    await saw('task-started', 't2')
    stuck.add('t1')
    await apply({ action: 'remove', item: { kind: 'task', id: 't1' } })
    await saw('wipe-failed', 't1')
    await saw('task-ended', 't1')
    await apply(task('t3', ['/bin/sh', '-c', ':']))
    await saw('task-ended', 't3')
    expect(await files.list()).toEqual(['t1', 't2'])
    stuck.clear()
    await until('the wipe', async () => (await files.list()).join() === 't2')
  })
  it("a worker restores a running task's deleted secret files, and removes the files when the task ends", async () => {
    const { apply, files, saw } = await startExecutor()
    await apply(secret(new Uint8Array([1])), task('t1', ['/bin/sleep', '1000']))
    await saw('task-started', 't1')
    await files.withdraw('t1')
    await saw('files-put-back', 't1')
    expect(await files.list()).toEqual(['t1'])
    await apply({ action: 'remove', item: { kind: 'task', id: 't1' } })
    await saw('task-ended', 't1')
    expect(await files.list()).toEqual([])
  })
})
