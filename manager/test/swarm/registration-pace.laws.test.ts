import * as fc from 'fast-check'
import { systemRandom } from 'leastwise/identity/node'
import { createSessionRegistry } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { createRegistrationRateLimit } from '../../packages/swarm/src/client/registration-pace.ts'
import { MAX_REGISTRATIONS, REGISTRATION_WINDOW_MS } from '../../packages/swarm/src/manager/sessions.ts'

const START = Date.UTC(2026, 10, 22)

describe("the node's own rate limit for registrations", () => {
  it("a node never exceeds the manager's rate limit, however often the node tries to register", async () => {
    const wishes = fc.array(fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 2 * REGISTRATION_WINDOW_MS })), {
      maxLength: 60,
    })
    // Its answer takes a while, so that the node's window begins after the manager's.
    const latency = fc.integer({ min: 0, max: 500 })
    await fc.assert(
      fc.property(wishes, latency, (pauses, latencyMs) => {
        const manager = createSessionRegistry({ random: systemRandom })
        const pace = createRegistrationRateLimit()
        let now = START
        for (const pause of pauses) {
          now += pause
          const wait = pace.pauseMs(now)
          expect(wait).toBeLessThanOrEqual(REGISTRATION_WINDOW_MS)
          now += wait
          manager.register('node', now)
          now += latencyMs
          pace.note(now)
        }
      }),
    )
  })

  it('a node registers without a delay while it is below the rate limit', () => {
    const pace = createRegistrationRateLimit()
    for (let count = 0; count < MAX_REGISTRATIONS; count += 1) {
      expect(pace.pauseMs(START)).toBe(0)
      pace.note(START)
    }
    expect(pace.pauseMs(START + 100)).toBe(REGISTRATION_WINDOW_MS - 100)
    expect(pace.pauseMs(START + REGISTRATION_WINDOW_MS)).toBe(0)
  })

  it('a node waits at most one rate-limit window after its clock is set back', () => {
    const pace = createRegistrationRateLimit()
    for (let count = 0; count < MAX_REGISTRATIONS; count += 1) pace.note(START)
    expect(pace.pauseMs(START - 3_600_000)).toBe(REGISTRATION_WINDOW_MS)
  })
})
