// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run test/model/draining-worker
import { existsSync, readdirSync } from 'node:fs'
import * as fc from 'fast-check'
import {
  createManualClock,
  dangerouslyWriteSecretsToDisk,
  type PlaceSecretsOptions,
  type StartingTask,
} from 'leastwise/secrets/node'
import { expect, it, vi } from 'vitest'
import { openLinkedPair, startReceiver } from '../blocks/worker/support.ts'
import { imitate } from '../packages/secrets/node/mock-fs.ts'
import { requires } from '../support/probes.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 5)
const DRAIN_MS = 5000

const steps = fc.record({
  call: fc.constantFrom('grant', 'grant', 'grant', 'finish', 'finish', 'release', 'signal', 'deploy'),
  taskId: fc.constantFrom('a', 'b', 'c'),
  drainMs: fc.constantFrom(0, DRAIN_MS, DRAIN_MS),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never

/** Returns the number of tasks that have finished during a drain. */
async function runSteps(sequence: readonly Step[], options: PlaceSecretsOptions): Promise<number> {
  const [{ identity, secrets, grant, granted }, clock] = [await openLinkedPair(), createManualClock()]
  const [runs, finishers] = [[] as StartingTask[], new Map<string, () => void>()]
  const run = async (task: StartingTask): Promise<void> =>
    await new Promise((resolve) => {
      runs.push(task)
      finishers.set(task.taskId, resolve)
      task.signal.addEventListener('abort', () => resolve())
    })
  const start = (drainMs: number) => ({ drainMs, ...startReceiver({ identity, clock, run, drainMs, ...options }) })
  let worker = start(DRAIN_MS)
  const stop = async (): Promise<void> => {
    worker.stop.abort()
    await clock.advance(DRAIN_MS)
    expect([await worker.ended, worker.errors]).toEqual(['stopped', []])
  }
  const model = { granted: new Set<string>(), running: new Set<string>(), starts: 0, drained: 0 }
  for (const { call, taskId, drainMs } of sequence) {
    if (call === 'grant') {
      model.granted.add(taskId)
      await grant(taskId)
    } else if (call === 'release') {
      for (const ids of [model.granted, model.running]) ids.delete(taskId)
      await secrets.release(taskId)
    } else if (call === 'signal') {
      if (worker.drainMs === 0) model.running.clear()
      worker.stop.abort()
    } else if (call === 'deploy') {
      model.running.clear()
      await stop()
      worker = start(drainMs)
    } else if (model.running.delete(taskId)) {
      model.granted.delete(taskId)
      if (worker.stop.signal.aborted) model.drained += 1
      finishers.get(taskId)?.()
    }
    if (!worker.stop.signal.aborted) {
      model.starts += model.granted.size - model.running.size
      model.running = new Set(model.granted)
    }
    const check = async (): Promise<void> => {
      const withFiles = runs.filter(({ directory }) => existsSync(directory)).map((task) => task.taskId)
      expect([new Set(await granted()), new Set(withFiles), runs.length]).toEqual([
        model.granted,
        model.running,
        model.starts,
      ])
    }
    await vi.waitFor(check, { timeout: 30_000, interval: 5 })
  }
  await stop()
  return model.drained
}

async function checkSequences(numRuns: number, options: PlaceSecretsOptions = {}): Promise<void> {
  let drained = 0
  // With some seeds, no task finishes during a drain. The search then continues with the next seed.
  for (let seed = SEED; seed < SEED + 5; seed += 1) {
    await fc.assert(
      fc.property(fc.array(steps, { minLength: 50, maxLength: 50 }), async (sequence) => {
        drained += await runSteps(sequence, options)
      }),
      { seed, numRuns, endOnFailure: true },
    )
    if (drained > 0) break
  }
  expect(drained).toBeGreaterThan(0)
}

it('receiveSecrets loses no task and repeats no finished one, under random grants, releases, drains and restarts', {
  ...requires('tmpfs'),
  timeout: RUNS * 20_000,
}, async () => {
  await checkSequences(RUNS)
})

it('receiveSecrets on the disk of a Mac loses no task and leaves no file, under random grants, drains and restarts', {
  ...requires('POSIX'),
  timeout: RUNS * 20_000,
}, async () => {
  const temporary = imitate('darwin')
  await checkSequences(Math.ceil(RUNS / 2), { [dangerouslyWriteSecretsToDisk]: true })
  expect(readdirSync(temporary)).toEqual([])
})
