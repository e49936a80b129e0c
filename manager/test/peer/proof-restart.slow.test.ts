import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { describe, expect, it } from 'vitest'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { type DatedProof, hasWaitedForStart } from '../../packages/peer/src/proofs/proof-freshness.ts'
import { openAgentFleet } from '../cluster/support/agent-fleet.ts'
import { listenForTest } from '../cluster/support/proof-support.ts'

const MINUTE_MS = 60_000

/** A server that answers 401 to each refused request. It can hold one request while its manager restarts. */
async function openRestartingServer(kind: 'node:http' | 'fetch') {
  const [fleet, own] = [await openAgentFleet(), machineClock()]
  const agent = await fleet.open('agent', undefined, own)
  const verdicts: string[] = []
  let hold: ((check: () => Promise<unknown>) => Promise<unknown>) | null = null

  const toRequest = async (request: IncomingMessage): Promise<Request> => {
    const [{ method = '', headers }, body] = [request, await text(request)]
    return new Request(origin, { method, headers: { dpop: String(headers['dpop']) }, body: body === '' ? null : body })
  }
  const check = async (request: IncomingMessage | Request, response: ServerResponse) => {
    const peer = await fleet.manager().http.peerOf(request, {
      origin,
      onRefused: ({ code }) => void verdicts.push(code),
      setHeader: (name, value) => void response.setHeader(name, value),
    })
    if (peer !== null) verdicts.push('accepted')
    return peer
  }
  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const [given, holding] = [kind === 'fetch' ? await toRequest(request) : request, hold]
    hold = null
    await holding?.(async () => await check(given, response))
    response.writeHead((await check(given, response)) === null ? 401 : 200).end()
  }
  const origin = `http://127.0.0.1:${await listenForTest(createServer((...given) => void handle(...given)))}`

  /** Sends a request that waits for a restart. `before` may let the former process check it. */
  const sendOverRestart = async (method: string, waitMs: number, before?: NonNullable<typeof hold>) => {
    verdicts.length = 0
    hold = async (checkEarly) => {
      await before?.(checkEarly)
      await fleet.restart(() => {
        for (const clock of [fleet.clock, own]) clock.skip(waitMs)
      })
    }
    const response = await agent.http.fetch(origin, { method, body: method === 'GET' ? null : 'done' })
    expect(response.clone().status).toBe(response.status)
    return { status: response.status, verdicts: [...verdicts] }
  }
  return { fleet, agent, sendOverRestart }
}

describe.each(['node:http', 'fetch'] as const)('a request of %s that has waited while its server restarted', (kind) => {
  it('is repeated with a new proof if it only reads, and gets 503 otherwise', async () => {
    const { sendOverRestart } = await openRestartingServer(kind)
    expect(await sendOverRestart('GET', 8000)).toEqual({ status: 200, verdicts: ['PROOF_EXPIRED', 'accepted'] })
    const refused = { status: 503, verdicts: ['PROOF_EXPIRED', 'PROOF_EXPIRED'] }
    expect(await sendOverRestart('POST', 8000)).toEqual(refused)
    expect(await sendOverRestart('PUT', 8000)).toEqual(refused)
    expect(await sendOverRestart('GET', 2 * MINUTE_MS)).toEqual(refused)
  })

  it('is not accepted again if it changes something, and the former process has accepted it', async () => {
    const { sendOverRestart } = await openRestartingServer(kind)
    expect(await sendOverRestart('POST', 8000, async (check) => await check())).toEqual({
      status: 503,
      verdicts: ['accepted', 'PROOF_EXPIRED', 'PROOF_EXPIRED'],
    })
  })

  it('gets 401 if its node is evicted', async () => {
    const { fleet, agent, sendOverRestart } = await openRestartingServer(kind)
    const evict = async (): Promise<void> => await fleet.manager().nodes.evict(agent.id)
    expect(await sendOverRestart('POST', 8000, evict)).toEqual({ status: 401, verdicts: ['PEER_EVICTED'] })
  })
})

it('a client of http.headers gets 503 from node:http for a proof from before the restart', async () => {
  const fleet = await openAgentFleet()
  const headers = await (await fleet.open('agent')).http.headers({ method: 'GET', url: fleet.origin })
  await fleet.restart(() => fleet.clock.skip(8000))
  expect((await fetch(fleet.origin, { headers })).status).toBe(503)
  fleet.clock.skip(16 * MINUTE_MS)
  expect((await fetch(fleet.origin, { headers })).status).toBe(401)
})

it('a proof counts as one that has waited only soon after the start, and up to the age of an upload', () => {
  const hasWaited = (ageMs: number, uptimeMs: number): boolean =>
    hasWaitedForStart({ madeAt: -ageMs, startedAt: -uptimeMs, maxAgeMs: MINUTE_MS } as DatedProof, 0)
  expect([hasWaited(1001, 1000), hasWaited(1000, 1000)]).toEqual([true, false])
  expect([hasWaited(15 * MINUTE_MS, 1000), hasWaited(15 * MINUTE_MS + 1, 1000)]).toEqual([true, false])
  expect([hasWaited(2 * MINUTE_MS, MINUTE_MS), hasWaited(2 * MINUTE_MS, MINUTE_MS + 1)]).toEqual([true, false])
})
