import { OUTDATED } from '@leastwise/protocol/links/block-links.ts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAnswerDeadline } from '../../../../../blocks/worker/src/tasks/polling/answer-deadline.ts'
import { beginQuietPoll } from '../../../../../blocks/worker/src/tasks/polling/quiet-poll.ts'
import { readIdentityLink } from '../../../../../blocks/worker/src/tasks/read-identity-link.ts'
import type { WorkerTasks } from '../../../../../blocks/worker/src/tasks/runs/worker-tasks.ts'
import { manualClock } from '../../../../support/manual-clock.ts'

function setUp({ isSettled = true } = {}) {
  const state = { isSettled, isAnswerWanted: true }
  const tasks = { isSettled: () => state.isSettled, repair: vi.fn(async () => undefined), repeatReports: vi.fn() }
  const deadline = createAnswerDeadline(new AbortController().signal, manualClock(), () => state.isAnswerWanted)
  onTestFinished(deadline[Symbol.dispose])
  const reporter = { report: vi.fn(), endRound: vi.fn() }
  const poll = beginQuietPoll(
    { ...reporter, link: readIdentityLink({ updateEvictions: undefined }), tasks: tasks as unknown as WorkerTasks },
    deadline,
  )
  const beat = async (): Promise<void> => {
    poll?.onHeartbeat()
    await poll?.checked()
  }
  return { state, tasks, reporter, poll, beat, signal: deadline.signal }
}

describe('a quiet poll', () => {
  it('does not begin while a task is blocked or lacks its files', () => {
    expect(setUp({ isSettled: false }).poll).toBeNull()
  })

  it('repairs the files and repeats failed reports at each heartbeat', async () => {
    const { tasks, beat, signal } = setUp()
    await beat()
    await beat()
    expect([tasks.repair.mock.calls.length, tasks.repeatReports.mock.calls.length]).toEqual([2, 2])
    expect(signal.aborted).toBe(false)
  })

  it.each([
    ['a task is blocked or lacks its files', { isSettled: false }],
    ['the worker or a server is evicted', { isAnswerWanted: false }],
  ])('is cut at the next heartbeat when %s', async (_name, change) => {
    const { state, beat, signal } = setUp()
    await beat()
    Object.assign(state, change)
    await beat()
    expect(signal.reason).toBe(OUTDATED)
  })

  it('lets no repair queue up behind a slow one, because a response would wait for them all', async () => {
    const { tasks, poll, beat } = setUp()
    poll?.onHeartbeat()
    poll?.onHeartbeat()
    await beat()
    expect(tasks.repair).toHaveBeenCalledOnce()
  })

  it('reports a repair that rejects', async () => {
    const { tasks, reporter, beat } = setUp()
    const failure = new Error('no files')
    tasks.repair.mockRejectedValueOnce(failure)
    await beat()
    expect(reporter.report.mock.calls).toEqual([[failure]])
  })
})
