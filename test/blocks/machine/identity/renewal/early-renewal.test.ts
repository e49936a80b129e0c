import { afterEach, describe, expect, it, vi } from 'vitest'
import { createEarlyRenewal } from '../../../../../blocks/machine/src/identity/renewal/identity-renewal.ts'

const SECOND_MS = 1000
const HOUR = { notBefore: 0, notAfter: 3600 * SECOND_MS }

interface Plan {
  readonly plannedAtS?: number
  readonly dueAtS: number | null
  readonly attempts?: number
}

function planRenewal({ plannedAtS = 0, dueAtS, attempts = 0 }: Plan) {
  let now = plannedAtS * SECOND_MS
  const renewNow = vi.fn(async () => await Promise.resolve())
  const clock = { now: () => now, sleep: async () => await Promise.resolve() }
  const { onState, renewIfDueSoon } = createEarlyRenewal(clock, () => HOUR)
  const nextRenewalAt = dueAtS === null ? null : dueAtS * SECOND_MS
  onState({ nextRenewalAt, attempts, lastError: null, clockSkew: null })
  const endPollAt = async (seconds: number): Promise<void> => {
    now = seconds * SECOND_MS
    await renewIfDueSoon(renewNow)
  }
  return { renewNow, endPollAt }
}

afterEach(() => void vi.useRealTimers())

describe('a renewal between two polls', () => {
  it.each([
    ['at most 125 seconds early', { dueAtS: 2500 }, 2375],
    ['at most a tenth of a short pause early', { plannedAtS: 2400, dueAtS: 2500 }, 2490],
    ['never in the first half of the lifetime', { dueAtS: 1810 }, 1800],
  ])('comes %s, and only once', async (_, plan, earliestS) => {
    const { renewNow, endPollAt } = planRenewal(plan)
    await endPollAt(earliestS - 1)
    expect(renewNow).not.toHaveBeenCalled()
    await endPollAt(earliestS)
    expect(renewNow).toHaveBeenCalledOnce()
    await endPollAt(earliestS + 1)
    expect(renewNow).toHaveBeenCalledOnce()
  })

  it.each([
    ['an attempt runs', { dueAtS: null }],
    ['a retry waits for its backoff', { dueAtS: 2500, attempts: 1 }],
  ])('does not take place while %s', async (_, plan) => {
    const { renewNow, endPollAt } = planRenewal(plan)
    await endPollAt(2499)
    expect(renewNow).not.toHaveBeenCalled()
  })

  it('is left to the timer if the clock has jumped past the planned time, as a fake date does', async () => {
    const { renewNow, endPollAt } = planRenewal({ dueAtS: 2500 })
    await endPollAt(2501)
    expect(renewNow).not.toHaveBeenCalled()
  })

  it('fails no poll if it is refused', async () => {
    const { renewNow, endPollAt } = planRenewal({ dueAtS: 2500 })
    renewNow.mockRejectedValue(new Error('refused'))
    await expect(endPollAt(2499)).resolves.toBeUndefined()
    expect(renewNow).toHaveBeenCalledOnce()
  })

  it('holds back the next poll for 250 ms if it hangs', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    const { renewNow, endPollAt } = planRenewal({ dueAtS: 2500 })
    renewNow.mockReturnValue(new Promise(() => undefined))
    const nextPoll = vi.fn()
    void endPollAt(2499).then(nextPoll)
    await vi.advanceTimersByTimeAsync(249)
    expect(nextPoll).not.toHaveBeenCalled()
    await vi.advanceTimersByTimeAsync(1)
    expect(nextPoll).toHaveBeenCalledOnce()
  })
})
