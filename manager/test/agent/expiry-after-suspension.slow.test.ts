import { describe, expect, it } from 'vitest'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { until } from '../../../test/support/until.ts'
import { openAgentFleet } from '../cluster/support/agent-fleet.ts'

const DAY_MS = 86_400_000
const TEN_MINUTES_MS = 600_000

/** A temporary agent whose certificate has expired during a suspension. Its long timers never fire. */
async function wakeUp() {
  // The day lies around the real time, because OpenSSL reads the real clock.
  const fleet = await openAgentFleet(TEN_MINUTES_MS - DAY_MS)
  const own = machineClock(TEN_MINUTES_MS - DAY_MS)
  const sleep: typeof own.sleep = async (ms, options) => await own.sleep(ms > 20_000 ? DAY_MS : ms, options)
  const reasons: unknown[] = []
  const agent = await fleet.open(
    'laptop',
    {
      token: await fleet.token({ removeAfterMs: 30 * DAY_MS }),
      onEvent: (event) => event.event === 'renewed' && reasons.push(event.reason),
    },
    { ...own, sleep },
  )
  expect(await fleet.ask(agent)).toBe(agent.id)
  await fleet.restart(() => fleet.clock.step(DAY_MS + TEN_MINUTES_MS))
  own.step(DAY_MS + TEN_MINUTES_MS)
  return { fleet, agent, reasons }
}

describe('a certificate that has expired during a suspension', () => {
  it('is recovered for a request, without waiting for the timer of the renewal', async () => {
    const { fleet, agent, reasons } = await wakeUp()
    await until('an accepted request', async () => (await fleet.ask(agent)) === agent.id)
    expect(reasons).toEqual(['recovered'])
  })

  it('is recovered by an agent that makes no request', async () => {
    const { reasons } = await wakeUp()
    expect(await until('the recovery', () => reasons[0] ?? null)).toBe('recovered')
  })
})
