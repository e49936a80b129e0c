import { expect, it } from 'vitest'
import type { ManagerAnnouncement } from '../../packages/contract/src/events/events.ts'
import { createJob } from '../../packages/contract/src/events/job.ts'

function setUp() {
  const [events, time, stop] = [[] as ManagerAnnouncement[], { now: 0 }, new AbortController()]
  const job = createJob('erasure', { announce: (event) => void events.push(event), now: () => time.now }, stop.signal)
  const failAt = (now: number, code: string): boolean => {
    time.now = now
    const before = events.length
    job.failed(Object.assign(new Error('the value is hunter2'), { code }))
    return events.length > before
  }
  return { events, stop, job, failAt }
}

it("a failure is reported with the job's name and the code, and without the message", () => {
  const { events, job, failAt } = setUp()
  failAt(0, 'ENOSPC')
  job.failed('hunter2')
  expect(events).toEqual([
    { event: 'background-failed', job: 'erasure', code: 'ENOSPC' },
    { event: 'background-failed', job: 'erasure', code: 'INTERNAL' },
  ])
})

it('the same failure is reported once a minute, also after the clock was set back', () => {
  const { failAt } = setUp()
  const times = [0, 1000, 59_999, 60_000, 61_000, -3_600_000]
  expect(times.filter((at) => failAt(at, 'ENOSPC'))).toEqual([0, 60_000, -3_600_000])
})

it('a failure is reported at once after a success, and never after the signal has aborted', () => {
  const { stop, job, failAt } = setUp()
  failAt(0, 'ENOSPC')
  job.succeeded()
  expect(failAt(1, 'ENOSPC')).toBe(true)
  stop.abort()
  expect(failAt(2, 'EIO')).toBe(false)
})
