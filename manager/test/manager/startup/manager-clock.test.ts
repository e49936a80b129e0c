import { describe, expect, it } from 'vitest'
import { issuerClock } from '../../../../blocks/membership/src/renewal/skew.ts'
import { CLOCK_CORRECTION_WAIT_MS, createManagerClock } from '../../../packages/manager/src/startup/manager-clock.ts'

const DAY_MS = 86_400_000
const ISSUED_AT = Date.UTC(2026, 5, 1)
/** It joined in April. */
const MEMBER_SINCE = Date.UTC(2026, 3, 1)
const issued = (at: number) => ({ notBefore: at - 3_600_000, notAfter: at + 90 * DAY_MS })

/** A manager whose certificate was issued on the first of June, on a machine whose clock says something else. */
function scene(said: number) {
  const told: string[] = []
  const world = { said, passed: 5000 }
  const clock = createManagerClock({
    memberSince: MEMBER_SINCE,
    certificate: () => issued(ISSUED_AT),
    announce: ({ event }) => told.push(event),
    system: { now: () => world.said, sleep: () => Promise.resolve() },
    elapsed: () => world.passed,
  })
  const pass = (ms: number): void => {
    world.said += ms
    world.passed += ms
  }
  return { clock, world, told, pass }
}

describe('the clock of a manager', () => {
  it("uses the system time, even after the manager's certificate has expired", () => {
    for (const said of [ISSUED_AT, ISSUED_AT + DAY_MS, ISSUED_AT + 1000 * DAY_MS])
      expect(scene(said).clock.now()).toBe(said)
  })

  it("uses the certificate's issue time plus the elapsed time while the system clock is wrongly set to the year 2000", () => {
    const { clock, world, told, pass } = scene(Date.UTC(2000, 0, 1))
    const { saidAt } = issuerClock(issued(ISSUED_AT))
    expect(clock.now()).toBe(Math.round(saidAt))
    pass(10_000)
    expect(clock.now()).toBe(Math.round(saidAt + 10_000))
    world.said = ISSUED_AT + 3 * DAY_MS
    expect(clock.now()).toBe(ISSUED_AT + 3 * DAY_MS)
    expect(told).toEqual(['clock-doubted', 'clock-believed'])
  })

  it("never trusts a system time that is earlier than the software's release date", () => {
    const { clock, pass } = scene(Date.UTC(2000, 0, 1))
    pass(1000 * CLOCK_CORRECTION_WAIT_MS)
    expect(clock.now()).toBeGreaterThan(ISSUED_AT)
  })

  it("waits one minute before trusting a system time that is earlier than the manager's join time", () => {
    const { clock, world, pass } = scene(MEMBER_SINCE - 30 * DAY_MS)
    expect(clock.now()).not.toBe(world.said)
    pass(CLOCK_CORRECTION_WAIT_MS + 1)
    expect(clock.now()).toBe(world.said)
  })

  it("believe() ends the wait for a clock correction, but a system time before the software's release date stays untrusted", () => {
    const { clock, world } = scene(Date.UTC(2000, 0, 1))
    clock.believe()
    expect(clock.now()).toBeGreaterThan(ISSUED_AT)
    world.said = MEMBER_SINCE - 30 * DAY_MS
    expect(clock.now()).toBe(world.said)
  })

  it("immediately trusts a system time that lies between the manager's join time and the certificate's issue time", () => {
    const { clock, told } = scene(MEMBER_SINCE + DAY_MS)
    expect(clock.now()).toBe(MEMBER_SINCE + DAY_MS)
    expect(told).toEqual([])
  })
})
