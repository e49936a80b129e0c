import { systemRandom } from 'leastwise/identity/node'
import { renewals } from 'leastwise/identity/parts'
import type { AgentEvent } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../../../test/support/manual-clock.ts'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { createManagerPool } from '../../../../packages/swarm/src/client/manager-pool.ts'
import { createAgentIdentity } from '../../../../packages/swarm/src/node/client/agent-identity.ts'
import { createSessionNoticeHandler } from '../../../../packages/swarm/src/node/client/agent-notices.ts'
import type { SessionNotice } from '../../../../packages/swarm/src/wire/session-message.ts'
import { credentialsOf } from '../../../support/swarm-server.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const YEAR_MS = 365 * 24 * HOUR_MS

/** Returns a manual clock that is wrong by `errorMs` until `correct` is called. */
function wrongClock(start: number, errorMs: number) {
  const { now, sleep, advance } = manualClock(start)
  let offsetMs = errorMs
  const controller = new AbortController()
  onTestFinished(() => controller.abort(new Error('the test is over')))
  const correct = (): void => {
    offsetMs = 0
  }
  return { clock: { now: () => now() + offsetMs, sleep }, advance, correct, signal: controller.signal }
}

async function nodeWithWrongClock(errorMs: number) {
  const [cluster, next] = [await testCluster(), await testCluster()]
  const credentials = credentialsOf(await cluster.issue(), cluster)
  const { clock, advance, correct, signal } = wrongClock(Date.now(), errorMs)
  const events: AgentEvent['type'][] = []
  const options = { credentials, clock, description: { tls: null }, saveCredentials: async () => undefined }
  const identity = createAgentIdentity(options as unknown as Parameters<typeof createAgentIdentity>[0])
  const notices = createSessionNoticeHandler({
    pool: createManagerPool(['127.0.0.1:1']),
    identity,
    saveManagers: async () => undefined,
    askForRenewal: () => undefined,
    emit: ({ type }) => events.push(type),
    clock,
    random: systemRandom,
  })
  notices.retrySaves(signal).catch(() => undefined)
  const send = async (pem: string) =>
    await notices.take({ managers: [], trustBundle: Buffer.from(pem) } as unknown as SessionNotice)
  const trusted = () => Buffer.from(identity.current().trustBundle).toString()
  return { send, trusted, events, advance, correct, own: cluster.root.pem, other: next.root.pem }
}

describe('a trust bundle that a node has refused with a wrong clock', () => {
  it.each([YEAR_MS, -YEAR_MS])('is adopted after an error of %d ms is corrected', async (errorMs) => {
    const { send, trusted, events, advance, correct, own, other } = await nodeWithWrongClock(errorMs)
    await send(own + other)
    await advance(10 * MINUTE_MS)
    expect(trusted()).toBe(own)
    correct()
    const eventsAfterAMinute = async () => await advance(MINUTE_MS).then(() => events)
    await expect.poll(eventsAfterAMinute).toEqual(['trust-bundle-refused', 'trust-bundle'])
    expect(trusted()).toBe(own + other)
  })

  it.each(['withdrawn', 'unrelated'])('is never adopted if it is %s', async (kind) => {
    const { send, trusted, events, advance, correct, own, other } = await nodeWithWrongClock(YEAR_MS)
    for (const pem of kind === 'withdrawn' ? [own + other, own] : [other]) await send(pem)
    correct()
    await advance(10 * MINUTE_MS)
    expect([trusted(), events]).toEqual([own, ['trust-bundle-refused']])
  })
})

describe('a renewal pause that began while the certificate seemed expired', () => {
  it.each(['fails', 'succeeds'])('ends within a minute of the correction, if each renewal %s', async (outcome) => {
    const { clock, advance, correct, signal } = wrongClock(0, YEAR_MS)
    const validity = { notBefore: 0, notAfter: 3 * HOUR_MS }
    let attempts = 0
    const renew = async () => {
      attempts += 1
      if (outcome === 'fails') throw new Error('the certificate of the manager seems expired')
      return validity
    }
    const run = async () => {
      for await (const _ of renewals(validity, { renew, clock, jitter: () => 0.99, signal, maxSleepMs: 45_000 }));
    }
    run().catch(() => undefined)
    // The pauses have grown to an hour after 86 minutes.
    await advance(90 * MINUTE_MS)
    const before = attempts
    correct()
    await advance(MINUTE_MS)
    expect(attempts).toBe(before + 1)
  })
})
