import { once } from 'node:events'
import { completeSet } from 'leastwise/secrets'
import { createManualClock } from 'leastwise/secrets/node'
import { describe, expect, it, vi } from 'vitest'
import { withoutIsolation } from '../../../../../blocks/worker/src/tasks/programs/worker-isolation.ts'
import { createTaskRuns } from '../../../../../blocks/worker/src/tasks/runs/task-runs.ts'
import { requires } from '../../../../support/probes.ts'
import { until } from '../../../../support/until.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

const TASKS = 10

describe('a backlog', requires('tmpfs'), () => {
  /** Each task blocks the thread for longer than a slice. The first one plans `interrupt` for the event loop. */
  async function startBacklog(interrupt: () => void) {
    const pair = await openLinkedPair()
    for (let at = 0; at < TASKS; at += 1) await pair.grant(`job-${at}`)
    const worker = startReceiver({
      identity: pair.identity,
      run: ({ taskId }) => {
        if (taskId === 'job-0') setImmediate(interrupt)
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
      },
    })
    return { ...pair, ...worker }
  }

  it.each(['evicted', 'stopped'])('begins no further task when its worker is %s', async (end) => {
    const { identity, stop, ended, runs } = await startBacklog(() => {
      if (end === 'evicted') identity.isEvicted = true
      else stop.abort()
    })
    expect([await ended, runs.length]).toEqual([end, 1])
  })

  it('runs whole in an outage', async () => {
    const { net, started } = await startBacklog(() => {
      net.send = async () => await Promise.reject(new Error('the server is down'))
    })
    expect((await started(TASKS - 1)).taskId).toBe(`job-${TASKS - 1}`)
  })
})

describe('a task without secrets', () => {
  const tasks = ['service', 'job'].map((id) => ({ id, taskId: id, nodeId: 'n', secretIds: [], references: [] }))

  function setUp() {
    const job = new AbortController()
    const starts: string[] = []
    const close = async () => undefined
    const placed = { directory: '', swappable: false, update: vi.fn(close), close, [Symbol.asyncDispose]: close }
    const mocks = { place: vi.fn(async () => placed), isEvicted: vi.fn(() => false), onFinished: vi.fn() }
    const runs = createTaskRuns({
      ...mocks,
      keepService: undefined,
      run: async ({ taskId, signal }) => {
        starts.push(taskId)
        await once(taskId === 'job' ? job.signal : signal, 'abort')
      },
      report: vi.fn(),
      isolation: withoutIsolation(undefined),
      clock: createManualClock(),
      stopGraceMs: 0,
      draining: new AbortController().signal,
      stopped: new AbortController().signal,
    })
    return { ...mocks, job, starts, placed, runs }
  }

  it('does not run again if it ends during a repair', async () => {
    const { runs, placed, job, onFinished, starts } = setUp()
    await runs.apply(completeSet({ secrets: [], tasks }))
    placed.update.mockImplementationOnce(async () => {
      job.abort()
      await until('the end of the job', () => onFinished.mock.calls.length > 0)
    })
    await runs.repair()
    await runs.close()
    expect(starts).toEqual(['service', 'job'])
  })

  it('does not run if its worker is evicted while its directory is made', async () => {
    const { runs, place, placed, isEvicted, starts } = setUp()
    place.mockImplementationOnce(async () => {
      isEvicted.mockReturnValue(true)
      return placed
    })
    await runs.apply(completeSet({ secrets: [], tasks }))
    await runs.close()
    expect([starts, place.mock.calls.length]).toEqual([[], 1])
  })
})
