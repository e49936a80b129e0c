import { expect, it, vi } from 'vitest'
import { watchManagerStarts } from '../../../../packages/manager/src/nodes/restore/manager-starts.ts'

const START = Date.UTC(2026, 11, 1)

function watch(isSteady = false) {
  let [now, monotonic] = [START, 0]
  const starts = watchManagerStarts({ now: () => now, monotonic: () => monotonic, sleep: vi.fn(), isSteady })
  const onJump = vi.fn()
  starts.jumped.listen(onJump)
  const pass = (ms: number, monotonicMs = ms): void => {
    now += ms
    monotonic += monotonicMs
  }
  for (let tick = 0; tick < 60; tick += 1) {
    pass(1000)
    starts.count()
  }
  const summary = () => [starts.count(), starts.uptimeMs(), starts.hasMissed(START + 5000), onJump.mock.calls.length]
  return { starts, pass, summary }
}

it('a manager that runs has missed only the time before its start', () => {
  const { starts, pass, summary } = watch()
  pass(3000)
  expect([starts.hasMissed(START - 1), starts.hasMissed(START), summary()]).toEqual([
    true,
    false,
    [0, 63_000, false, 0],
  ])
})

it('a short pause counts only for its own time', () => {
  const { starts, pass, summary } = watch()
  pass(5000)
  expect([starts.hasMissed(START + 62_000), summary()]).toEqual([true, [1, 65_000, false, 0]])
})

it('a pause covers the second before it, because a list cuts its times, and nothing after it', () => {
  const { starts, pass } = watch()
  pass(5000)
  expect([59_000, 59_001, 64_999, 65_000].map((at) => starts.hasMissed(START + at))).toEqual([false, true, true, false])
})

it.each([
  ['a long pause', 10_000, 10_000, 0],
  ['a jump of the clock', 5000, 1000, 1],
  ['a step back', -5000, 1000, 0],
])('%s counts as a start', (_title, ms, monotonicMs, jumps) => {
  const { pass, summary } = watch()
  pass(ms, monotonicMs)
  expect(summary()).toEqual([1, 0, true, jumps])
})

it.each([
  ['a long pause', 60_000, 60_000],
  ['a sleep of the machine', 28_800_000, 1000],
  ['a step back', -5000, 1000],
])('%s explains no removal from more than an hour before it', (_title, ms, monotonicMs) => {
  const { starts, pass } = watch()
  for (let tick = 0; tick < 3600; tick += 1) {
    pass(2000)
    starts.count()
  }
  pass(ms, monotonicMs)
  expect([-1, 5000, 3_500_000, 3_700_000].map((at) => starts.hasMissed(START + at))).toEqual([true, false, false, true])
})

it('the steps of a testbed are no pauses', () => {
  const { pass, summary } = watch(true)
  pass(3_600_000)
  expect(summary()).toEqual([0, 3_660_000, false, 0])
})
