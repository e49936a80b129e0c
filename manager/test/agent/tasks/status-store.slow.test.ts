import type { TaskState, TaskStatusUpdate } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { isCollected } from '../../../../test/support/garbage.ts'
import { createTaskStatusStore } from '../../../packages/agent/src/tasks/status-store.ts'

const update = (taskId: string, state: TaskState): TaskStatusUpdate => ({
  taskId,
  state,
  at: 1,
  message: '',
  error: '',
  exitCode: null,
  pid: 0,
})
const shown = (updates: readonly TaskStatusUpdate[] | undefined): readonly string[] =>
  (updates ?? []).map(({ taskId, state }) => `${taskId} ${state}`)

describe('the task status store of a worker', () => {
  it('sends the latest status of every task to a new session, in one batch', async () => {
    const board = createTaskStatusStore()
    board.post(update('a', 'preparing'))
    board.post(update('b', 'running'))
    board.post(update('a', 'running'))
    const stop = new AbortController()
    const updates = board.updates({ signal: stop.signal })
    expect(shown((await updates.next()).value as readonly TaskStatusUpdate[])).toEqual(['a running', 'b running'])
    stop.abort()
    expect((await updates.next()).done).toBe(true)
  })

  it('after the first batch, sends each status change exactly once', async () => {
    const board = createTaskStatusStore()
    const stop = new AbortController()
    const updates = board.updates({ signal: stop.signal })
    board.post(update('a', 'running'))
    await updates.next()
    const waiting = updates.next()
    board.post(update('b', 'running'))
    expect(shown((await waiting).value as readonly TaskStatusUpdate[])).toEqual(['b running'])
    const next = updates.next()
    board.post(update('a', 'complete'))
    expect(shown((await next).value as readonly TaskStatusUpdate[])).toEqual(['a complete'])
    stop.abort()
  })

  it('told() resolves after every consumer of updates() has processed all status updates', async () => {
    const board = createTaskStatusStore()
    const stop = new AbortController()
    await board.told(stop)
    const updates = board.updates({ signal: stop.signal })
    board.post(update('a', 'failed'))
    await updates.next()
    let isTold = false
    const told = board.told(stop).then(() => {
      isTold = true
    })
    await new Promise(setImmediate)
    expect(isTold).toBe(false)
    const more = updates.next()
    await told
    stop.abort()
    expect((await more).done).toBe(true)
  })

  it('sends all task statuses again after a session is lost', async () => {
    const board = createTaskStatusStore()
    board.post(update('a', 'complete'))
    const first = new AbortController()
    await board.updates({ signal: first.signal }).next()
    first.abort()
    const second = new AbortController()
    const again = board.updates({ signal: second.signal })
    expect(shown((await again.next()).value as readonly TaskStatusUpdate[])).toEqual(['a complete'])
    second.abort()
  })

  it('sends no status for a task that was removed from the store', async () => {
    const board = createTaskStatusStore()
    board.post(update('a', 'running'))
    board.post(update('b', 'running'))
    board.forget('a')
    const stop = new AbortController()
    expect(shown((await board.updates({ signal: stop.signal }).next()).value as readonly TaskStatusUpdate[])).toEqual([
      'b running',
    ])
    stop.abort()
  })

  it('a pending read of updates ends when the session ends', async () => {
    const stop = new AbortController()
    const waiting = createTaskStatusStore().updates({ signal: stop.signal }).next()
    stop.abort()
    expect((await waiting).done).toBe(true)
  })

  it('an update reaches a new session even while an older session is also waiting', async () => {
    const board = createTaskStatusStore()
    const stop = new AbortController()
    const first = board.updates({ signal: stop.signal }).next()
    const second = board.updates({ signal: stop.signal }).next()
    board.post(update('a', 'running'))
    expect(shown((await first).value as readonly TaskStatusUpdate[])).toEqual(['a running'])
    expect(shown((await second).value as readonly TaskStatusUpdate[])).toEqual(['a running'])
    stop.abort()
  })

  it('does not accumulate listeners on the abort signal of a long session', async () => {
    const board = createTaskStatusStore()
    const stop = new AbortController()
    let listeners = 0
    const counting = Object.assign(Object.create(stop.signal) as AbortSignal, {
      addEventListener: (): void => void (listeners += 1),
      removeEventListener: (): void => void (listeners -= 1),
    })
    Object.defineProperty(counting, 'aborted', { get: () => stop.signal.aborted })
    const updates = board.updates({ signal: counting })
    for (let turn = 0; turn < 20; turn += 1) {
      const waiting = updates.next()
      board.post(update('a', 'running'))
      await waiting
    }
    expect(listeners).toBe(0)
  })

  it('frees the memory of a removed task during a long session', async () => {
    const board = createTaskStatusStore()
    const stop = new AbortController()
    const updates = board.updates({ signal: stop.signal })
    const sendOne = async (taskId: string): Promise<WeakRef<object>> => {
      const sent = update(taskId, 'complete')
      board.post(sent)
      await updates.next()
      board.forget(taskId)
      return new WeakRef(sent)
    }
    const sent = await sendOne('a')
    // The waiting reader may still reference the latest update.
    await sendOne('b')
    const waiting = updates.next()
    expect(await isCollected(sent)).toBe(true)
    stop.abort()
    await waiting
  })
})
