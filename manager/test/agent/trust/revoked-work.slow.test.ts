import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { AssignmentChange, Task } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { sha256Of } from '../../../../test/support/image-registry.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { TEMPLATES_LABEL } from '../../../packages/contract/src/labels.ts'
import { secret, startExecutor } from '../../cluster/support/executor-support.ts'
import { openSignedWork, secretFile, wireTask } from '../../cluster/support/signed-work-support.ts'

const DAY_MS = 24 * 60 * 60 * 1000
const command = ['sleep', '1000']
const work = { command, secrets: { db: 'db' } }
const secrets = [secretFile('db', 'db', { secretId: 's1' })]
const assign = (task: Task): AssignmentChange => ({ action: 'update', item: { kind: 'task', task } })
const value = (text: string, version: number, id?: string): AssignmentChange => secret(Buffer.from(text), version, id)

async function startSignedTask() {
  const signed = await openSignedWork()
  await signed.publisher.sign({ shop: work })
  const clock = manualClock()
  const executor = await startExecutor(tempDir(), { admission: signed.admission, clock })
  await executor.apply(value('one', 1), assign(wireTask({ command, secrets })))
  await executor.saw('task-started', 'task')
  const filesOfTask = (): Readonly<Record<string, string>> =>
    Object.fromEntries(
      [...(executor.files.files('task') ?? [])].map(([name, file]) => [
        name,
        file.value.expose((bytes) => Buffer.from(bytes).toString()),
      ]),
    )
  return { ...signed, ...executor, clock, filesOfTask }
}

describe("revocation of a running task's signature", () => {
  it('a running task gets no new secret values after its signature is revoked, until the task is signed again', async () => {
    const { publisher, apply, saw, announced, filesOfTask, clock } = await startSignedTask()
    await publisher.sign({ shop: null })
    // The second change is a new value under the number of the old one.
    await apply(value('two', 2, 's1.next'), value('forged', 1))
    await saw('secrets-delayed', 'task')
    await apply(value('two', 2))
    await clock.advance(10_000)
    expect(filesOfTask()).toEqual({ db: 'one' })
    expect(announced.find(({ event }) => event === 'secrets-delayed')).toMatchObject({ code: 'TASK_UNTRUSTED' })
    expect(announced.map(({ event }) => event)).not.toContain('secrets-updated')

    await publisher.sign({ again: work })
    await until('the new value', async () => {
      await clock.advance(60_000)
      return filesOfTask()['db'] === 'two'
    })
  })

  it('a running task still gets new secret values if the signed metadata has expired but the signature is not revoked', async () => {
    const { apply, saw, filesOfTask, time } = await startSignedTask()
    time.laterMs = 15 * DAY_MS
    await apply(value('two', 2))
    await saw('secrets-updated', 'task')
    expect(filesOfTask()).toEqual({ db: 'two' })
  })

  it('a running task keeps its original definition if the manager sends a changed definition with the same task id', async () => {
    const { apply, saw, filesOfTask, announced } = await startSignedTask()
    const changed = wireTask({
      command: ['true'],
      secrets: [secretFile('db', 'other', { secretId: 's1' }), secretFile('key', 'db', { secretId: 's2' })],
      labels: { [TEMPLATES_LABEL]: '{"run.sh":["exit 7"]}' },
    })
    await apply(value('key', 1, 's2'), value('two', 2), assign(changed))
    await saw('secrets-updated', 'task')
    expect(filesOfTask()).toEqual({ db: 'two' })
    expect(announced.filter(({ event }) => event === 'task-started')).toHaveLength(1)
  })

  it("a running task stays trusted if its signature becomes older than maxAgeMs, or if the signed files change after the task's start", async () => {
    const { publisher, admission, time } = await openSignedWork()
    const script = join(tempDir(), 'script')
    writeFileSync(script, 'one')
    await publisher.setPolicy({ rules: [{ signers: ['targets'], maxAgeMs: DAY_MS }] })
    await publisher.sign({ shop: { command, files: { [script]: sha256Of('one') } } })
    const admitted = await admission(wireTask({ command }))
    writeFileSync(script, 'two')
    time.laterMs = 2 * DAY_MS
    await admitted.checkRenewal()
    await expect(admitted.checkStart()).rejects.toThrow(/SIGNED_TOO_LONG_AGO.*FILE_DIFFERS/)
  })
})

it('a task does not start if its signature is revoked while the worker waits for the manager to confirm the assignment', async () => {
  const { publisher, admission, time } = await openSignedWork()
  await publisher.sign({ shop: work })
  const { worker, endOf, files } = await startExecutor(tempDir(), { admission })
  const confirm = async (): Promise<void> => {
    time.laterMs = 60_000
    await publisher.sign({ shop: null })
  }
  const changes = [value('one', 1), assign(wireTask({ command, secrets }))]
  const { signal } = new AbortController()
  await worker.applyAssignments({ kind: 'complete', appliesTo: '', resultsIn: '1', changes }, { signal, confirm })
  expect((await endOf('task')).error).toMatch(/^TASK_UNTRUSTED: NOT_SIGNED/)
  expect(await files.list()).toEqual([])
})
