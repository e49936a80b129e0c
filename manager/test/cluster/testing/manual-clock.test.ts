import { getEventListeners } from 'node:events'
import { createManualClock } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'

describe('createManualClock', () => {
  it('ends only the waits that are due, the earliest first', async () => {
    const [clock, { signal }, ended] = [createManualClock({ now: 1000 }), new AbortController(), [] as number[]]
    for (const ms of [30, 10, 50, 20]) void clock.sleep(ms, { signal }).then(() => ended.push(ms))
    await clock.sleep(0, { signal })
    await clock.advance(30)
    expect([clock.now(), ended]).toEqual([1030, [10, 20, 30]])
    await clock.advance(20)
    expect([ended.at(-1), getEventListeners(signal, 'abort')]).toEqual([50, []])
  })

  it('rejects a wait with the reason of its signal, and refuses a step back', async () => {
    const [clock, control] = [createManualClock(), new AbortController()]
    const waiting = clock.sleep(10, control)
    control.abort('enough')
    await expect(waiting).rejects.toBe('enough')
    await expect(clock.sleep(10, control)).rejects.toBe('enough')
    await expect(clock.advance(-1)).rejects.toThrow(TypeError)
  })
})
