import { createServer } from 'node:net'
import { expect, it } from 'vitest'
import { listenForTest } from '../../../test/support/forward-proxy.ts'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { openAgentFleet } from '../cluster/support/agent-fleet.ts'

/** A clock whose waits of five seconds never end, so a proof that depends on that timeout hangs. */
function patientClock(offMs: number) {
  const clock = machineClock(offMs)
  const sleep: typeof clock.sleep = async (ms, options) => await clock.sleep(ms === 5000 ? 3_600_000 : ms, options)
  return { ...clock, sleep }
}

it("short runs with a wrong clock get the manager's time, also when they get no session", async () => {
  const fleet = await openAgentFleet()
  await (await fleet.open('agent')).close()
  let runsWithoutSession = 0
  for (let run = 0; run < 8; run += 1) {
    const codes: unknown[] = []
    const onEvent = (event: object) => void codes.push(Reflect.get(event, 'code'))
    const agent = await fleet.open('agent', { onEvent }, patientClock(3_600_000))
    const headers = await agent.http.headers({ method: 'GET', url: fleet.origin })
    expect(codes.filter((code) => code === 'REGISTRATION_LIMIT').length).toBeLessThan(2)
    expect(await (await fetch(fleet.origin, { headers })).text()).toBe(agent.id)
    await agent.close()
    if (codes.includes('REGISTRATION_LIMIT')) runsWithoutSession += 1
  }
  expect(runsWithoutSession).toBeGreaterThan(0)
})

it('the first proof does not wait for a manager that drops each connection', async () => {
  const fleet = await openAgentFleet()
  await (await fleet.open('agent')).close()
  const address = await listenForTest(createServer((socket) => socket.destroy()))
  const agent = await fleet.open('agent', { managers: [address] }, patientClock(0))
  const headers = await agent.http.headers({ method: 'GET', url: fleet.origin })
  expect(await (await fetch(fleet.origin, { headers })).text()).toBe(agent.id)
})

it('the first http.fetch of an agent with a wrong clock is accepted while its manager is silent', async () => {
  const fleet = await openAgentFleet()
  await (await fleet.open('agent')).close()
  const agent = await fleet.open('agent', { managers: [await listenForTest(createServer())] }, patientClock(600_000))
  expect(await fleet.ask(agent)).toBe(agent.id)
})
