import type { ClockSkew } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { createManagerClockSampler } from '../../../../packages/swarm/src/client/clock-readings.ts'

const PAUSE_MS = 5000

/** A node whose clock is five minutes behind that of its manager. */
function createNode({ tellsTime = true } = {}) {
  const time = { manager: 1_000_000, offsetMs: -300_000 }
  const skews: (ClockSkew | null)[] = []
  const readings = createManagerClockSampler({ now: () => time.manager + time.offsetMs }, (skew) => skews.push(skew))
  const beat = (roundTripMs = 20): boolean => {
    time.manager += PAUSE_MS
    const asks = readings.begin(PAUSE_MS)
    const saidAt = BigInt(time.manager + roundTripMs / 2)
    time.manager += roundTripMs
    readings.end(asks && tellsTime ? saidAt : undefined)
    return asks
  }
  return { time, skews, beat }
}

describe("readings of the manager's clock", () => {
  it("a node reads the manager's clock at the first heartbeat, and then every five minutes", () => {
    const { skews, beat } = createNode()
    const asked = Array.from({ length: 130 }, () => beat()).flatMap((asks, at) => (asks ? [at] : []))
    expect(asked).toEqual([0, 61, 122])
    expect(skews[0]).toEqual({ leastMs: 299_989, mostMs: 300_011 })
  })

  it("a node reads the manager's clock again after a slow answer, or after its own clock was changed", () => {
    const { time, skews, beat } = createNode()
    expect([beat(2000), beat(), beat()]).toEqual([true, true, false])
    time.offsetMs = 0
    expect([beat(), beat()]).toEqual([true, false])
    expect(skews.at(-1)).toEqual({ leastMs: -11, mostMs: 11 })
  })

  it('the clock reading is null if the manager does not send its time', () => {
    const { skews, beat } = createNode({ tellsTime: false })
    expect([beat(), beat()]).toEqual([true, false])
    expect(skews).toEqual([null])
  })
})
