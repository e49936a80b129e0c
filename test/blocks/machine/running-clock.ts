import { createManualClock } from 'leastwise/identity/node'
import { onTestFinished } from 'vitest'

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]

/** A clock whose `pass` also moves the uptime of the process, as real time does. `step` moves only the clock. */
export function runningClock() {
  const manual = createManualClock()
  const [began, startUptime] = [manual.now(), performance.now()]
  let leadMs = 0
  // A spy would record each call, and so grow the heap.
  performance.now = () => startUptime + manual.now() - began
  onTestFinished(() => void Reflect.deleteProperty(performance, 'now'))
  return {
    clock: { now: (): number => manual.now() + leadMs, sleep: manual.sleep },
    pass: manual.advance,
    step: (ms: number): void => void (leadMs += ms),
  }
}
