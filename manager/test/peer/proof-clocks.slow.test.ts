import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import { join } from 'node:path'
import type { Agent } from 'leastwise/agent'
import { systemVerifier } from 'leastwise/identity/node'
import { parseClusterId, parseTrustBundle, verifyPeerSync } from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { openKeyFile } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { loadCredentials } from '../../packages/contract/src/index.ts'
import { openLastUseFile } from '../../packages/peer/src/proofs/last-use-file.ts'
import { createProofSigner } from '../../packages/peer/src/proofs/proof-format.ts'
import { parseRequestUrl } from '../../packages/peer/src/proofs/proof-url.ts'
import { createRequestVerifier } from '../../packages/peer/src/proofs/request-verifier.ts'
import { createClockStepNotice } from '../../packages/swarm/src/manager/clock-step-notice.ts'
import { type AgentFleet, openAgentFleet } from '../cluster/support/agent-fleet.ts'
import { listenForTest, proveRequest, verdictOf } from '../cluster/support/proof-support.ts'

const MINUTE_MS = 60_000

/** A verifier without a disk, with a clock of its own. */
function createReplica({ manager }: AgentFleet, origin: string, offMs: number) {
  const { roots } = parseTrustBundle(Buffer.from(manager().trustBundle))
  const trust = { roots, clusterId: parseClusterId(manager().clusterId), verifier: systemVerifier }
  const clock = machineClock(offMs)
  const startedAt = clock.monotonic()
  const http = createRequestVerifier({
    origins: [origin],
    clock,
    roots: { present: () => roots, formerRootsDrain: () => false },
    startedAt: async () => await Promise.resolve(clock.now() - (clock.monotonic() - startedAt)),
    announce: () => undefined,
    identify: (chain) => verifyPeerSync(chain, { ...trust, now: clock.now() }),
    judge: () => undefined,
  })
  clock.skip(10 * MINUTE_MS)
  clock.step(-10 * MINUTE_MS)
  return { http, clock }
}

/** Starts a server. It answers 401 if `handle` returns a code. */
async function serve(handle: (request: Parameters<typeof verdictOf>[1]) => Promise<string>) {
  const verdicts: string[] = []
  const server = createServer((request, response) => {
    void handle(request).then((verdict) => {
      verdicts.push(verdict)
      response.writeHead(/^[A-Z_]+$/.test(verdict) ? 401 : 200).end(verdict)
    })
  })
  return { origin: `http://127.0.0.1:${await listenForTest(server)}`, verdicts, server }
}

const post = async ({ http }: Agent, origin: string): Promise<string> =>
  await (await http.fetch(`${origin}/jobs`, { method: 'POST', body: 'done' })).text()
const get = async ({ http }: Agent, origin: string): Promise<string> => await (await http.fetch(origin)).text()

/** Makes proofs without a ticket, as the command `proof` does. */
async function openPlainSigner({ root, origin, clock }: AgentFleet, name: string) {
  const sign = createProofSigner((await loadCredentials(await openKeyFile(join(root, name, 'node.key'))))!)
  return async (): Promise<() => Request> => {
    const target = parseRequestUrl('test', origin)
    const dpop = sign({ method: 'GET', target, bodyDigest: undefined, now: clock.now() })
    return await Promise.resolve(() => new Request(origin, { headers: { dpop } }))
  }
}

describe('proofs while clocks are set', () => {
  it('http.fetch is accepted at once after each step of the clock of a manager, or of a node that verifies', async () => {
    const fleet = await openAgentFleet()
    const service = await serve(async (request) => await verdictOf(verifier, request))
    const own = machineClock()
    const verifier = await fleet.open('service', { origin: service.origin, token: await fleet.token() }, own)
    const agent = await fleet.open('agent')
    expect([await fleet.ask(agent), await get(agent, service.origin)]).toEqual([agent.id, agent.id])
    for (const stepMs of [-20_000, 4 * MINUTE_MS, -30 * MINUTE_MS, 30 * MINUTE_MS]) {
      fleet.clock.step(stepMs)
      own.step(-stepMs / 2)
      expect([await fleet.ask(agent), await get(agent, service.origin)], `${stepMs}`).toEqual([agent.id, agent.id])
    }
  })

  it("http.headers is accepted after a step of the agent's clock, and soon after a step of the manager's", async () => {
    const fleet = await openAgentFleet()
    const own = machineClock()
    const hurried = {
      ...own,
      sleep: async (ms, options) => await own.sleep(ms > 4000 && ms < 5600 && ms !== 5000 ? 50 : ms, options),
    } as typeof own
    const agent = await fleet.open('agent', undefined, hurried)
    const verdict = async () => await verdictOf(fleet.manager(), (await proveRequest(agent, fleet.origin))())
    for (const stepMs of [0, 4 * MINUTE_MS, -8 * MINUTE_MS, 4 * MINUTE_MS]) {
      own.step(stepMs)
      expect(await verdict()).toBe(agent.id)
    }
    for (const stepMs of [-4 * MINUTE_MS, 8 * MINUTE_MS]) {
      fleet.clock.step(stepMs)
      await until('acceptance', async () => (await verdict()) === agent.id)
    }
  })

  it('after a step back, a used proof stays used, and a new one without a ticket is accepted', async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    const prove = await openPlainSigner(fleet, 'agent')
    const used = [await prove(), await proveRequest(agent, fleet.origin)]
    for (const request of used) expect(await verdictOf(fleet.manager(), request())).toBe(agent.id)
    for (let minutes = 0; minutes < 5; minutes += 1) {
      fleet.clock.skip(MINUTE_MS)
      expect(await verdictOf(fleet.manager(), (await prove())())).toBe(agent.id)
    }
    fleet.clock.step(-5 * MINUTE_MS)
    for (const request of used) expect(await verdictOf(fleet.manager(), request())).not.toBe(agent.id)
    expect(await verdictOf(fleet.manager(), (await prove())())).toBe(agent.id)
  })

  it('a manager that has started with its clock ahead accepts proofs without a ticket after the correction', async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    await fleet.restart(() => fleet.clock.step(4 * MINUTE_MS))
    fleet.clock.step(-4 * MINUTE_MS)
    expect(await verdictOf(fleet.manager(), (await (await openPlainSigner(fleet, 'agent'))())())).toBe(agent.id)
  })

  it.each(['before', 'after'])('a proof stays used if the clock is set back %s a restart', async (when) => {
    const fleet = await openAgentFleet(4 * MINUTE_MS)
    const agent = await fleet.open('agent')
    const used = [await (await openPlainSigner(fleet, 'agent'))(), await proveRequest(agent, fleet.origin)]
    for (const request of used) expect(await verdictOf(fleet.manager(), request())).toBe(agent.id)
    await fleet.restart(() => fleet.clock.step(when === 'before' ? -4 * MINUTE_MS : 0))
    fleet.clock.step(when === 'after' ? -4 * MINUTE_MS : 0)
    expect(await fleet.ask(agent)).toBe(agent.id)
    await until('acceptance by the ticket of the session', async () => {
      return (await verdictOf(fleet.manager(), (await proveRequest(agent, fleet.origin))())) === agent.id
    })
    fleet.clock.skip(4 * MINUTE_MS)
    for (const request of used) expect(await verdictOf(fleet.manager(), request())).toBe('PROOF_EXPIRED')
  })

  it('a ticket does not keep a proof valid over a suspension of the verifier', async () => {
    const fleet = await openAgentFleet()
    const held = await proveRequest(await fleet.open('agent'), fleet.origin)
    fleet.clock.step(2 * MINUTE_MS)
    expect(await verdictOf(fleet.manager(), held())).toBe('PROOF_EXPIRED')
  })
})

describe('the repetition of a request that was refused because of its time', () => {
  it('replicas that are minutes apart and take turns accept each request once', async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    const { origin, verdicts } = await serve(
      async (request) => await verdictOf(replicas[verdicts.length % 2]!, request),
    )
    const replicas = [0, -3 * MINUTE_MS].map((offMs) => createReplica(fleet, origin, offMs))
    for (let count = 0; count < 8; count += 1) expect(await get(agent, origin)).toBe(agent.id)
    expect(verdicts.filter((verdict) => verdict === agent.id)).toHaveLength(8)
    expect(verdicts.length).toBeLessThanOrEqual(10)
  })

  it.each([-20_000, -4 * MINUTE_MS, 30 * MINUTE_MS])(
    "is accepted once, although the verifier's clock moves by %i ms before it arrives",
    async (stepMs) => {
      const fleet = await openAgentFleet()
      const agent = await fleet.open('agent')
      const { origin, verdicts } = await serve(async (request) => {
        if (verdicts.length === 1) replica.clock.step(stepMs)
        return await verdictOf(replica, request)
      })
      const replica = createReplica(fleet, origin, -MINUTE_MS)
      expect(await post(agent, origin)).toBe(agent.id)
      expect(verdicts.filter((verdict) => verdict === agent.id)).toHaveLength(1)
    },
  )

  it('ends after four times, if the clock of the verifier keeps going back', async () => {
    const fleet = await openAgentFleet()
    const { origin, verdicts } = await serve(async (request) => {
      replica.clock.step(-20_000)
      return await verdictOf(replica, request)
    })
    const replica = createReplica(fleet, origin, 0)
    expect(await post(await fleet.open('agent'), origin)).toBe('PROOF_EXPIRED')
    expect(verdicts).toHaveLength(5)
  })

  it('a proxy that forges a refusal gets no second acceptance, however long it waits', async () => {
    const fleet = await openAgentFleet()
    for (const waitMs of [0, 2 * MINUTE_MS, 40 * MINUTE_MS]) {
      const own = machineClock()
      const agent = await fleet.open(`agent-${waitMs}`, undefined, own)
      const { origin, verdicts, server } = await serve(async (request) => await verdictOf(replica, request))
      const replica = createReplica(fleet, origin, 0)
      const [verify] = server.listeners('request')
      server.removeAllListeners('request').once('request', (request, response) => {
        server.on('request', verify as never)
        void verdictOf(replica, request).then((verdict) => {
          verdicts.push(verdict)
          for (const clock of [replica.clock, own]) clock.skip(waitMs)
          const time = `refused ${replica.clock.now()} ${replica.http.issueTimeTicket()}`
          response.writeHead(401, { 'leastwise-time': time }).end()
        })
      })
      await post(agent, origin)
      expect(verdicts).toEqual([agent.id, expect.stringMatching(/^PROOF_(REPLAYED|EXPIRED)$/)])
    }
  })

  it('a request is not repeated after a 401 of the application, or if the application has acted on it', async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    const denying = await serve(async (request) => await verdictOf(exact, request).then(() => 'DENIED'))
    const lenient = await serve(async (request) => await verdictOf(behind, request).then(() => 'acted'))
    const [exact, behind] = [createReplica(fleet, denying.origin, 0), createReplica(fleet, lenient.origin, -MINUTE_MS)]
    for (const { origin } of [denying, lenient]) await post(agent, origin)
    expect([denying.verdicts, lenient.verdicts]).toEqual([['DENIED'], ['acted']])
  })

  it("is decided by the manager's time if the server does not tell its own", async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    const old = await serve(async (request) => await verdictOf(replica, request, { setHeader: () => undefined }))
    old.server.prependListener('request', (_, response) =>
      response.setHeader('date', new Date(Date.now()).toUTCString()),
    )
    const replica = createReplica(fleet, old.origin, 0)
    expect(await post(agent, old.origin)).toBe(agent.id)
    for (const clock of [fleet.clock, replica.clock]) clock.step(-20_000)
    expect(await post(agent, old.origin)).toBe(agent.id)
  })

  it('peerOf tells the time in a response of node:http2, and to setHeader', async () => {
    const fleet = await openAgentFleet()
    const agent = await fleet.open('agent')
    const replica = createReplica(fleet, fleet.origin, -MINUTE_MS)
    const headers = await agent.http.headers({ method: 'GET', url: fleet.origin })
    const told = new Headers()
    await replica.http.peerOf(new Request(fleet.origin, { headers }), { setHeader: (...given) => told.set(...given) })
    const server = createHttp2Server(
      (request, response) => void replica.http.peerOf(request).then(() => response.end()),
    )
    const session = connect(`http://127.0.0.1:${await listenForTest(server)}`)
    onTestFinished(() => session.destroy())
    const answer = await new Promise<object>((resolve) => session.request(headers).on('response', resolve))
    for (const value of [told.get('leastwise-time'), Reflect.get(answer, 'leastwise-time')])
      expect(value).toMatch(/^refused \d{13} [\w-]{8}\.\d+\.[\w-]{16}$/)
  })
})

it("after a step of the manager's clock, one heartbeat of each session is delayed, unless it gets the time", () => {
  const clock = machineClock()
  const [misses, idle, asking] = [createClockStepNotice(clock), {}, {}]
  expect(misses(idle, false)).toBe(false)
  clock.step(-10_000)
  expect([misses(idle, false), misses(idle, false), misses(asking, true)]).toEqual([true, false, false])
})

it('the stored sample of the file last-proof is read, and one that is far ahead or damaged is replaced', () => {
  const [path, at] = [join(tempDir(), 'last-proof'), Date.UTC(2027, 0, 1)]
  const sample = readFileSync(join(import.meta.dirname, '../vectors/last-proof'), 'utf8')
  const firstUnused = (startedAt: number): number => openLastUseFile(path).firstUnused(startedAt, startedAt)
  writeFileSync(path, sample)
  expect([at + 1, at - MINUTE_MS, at - 16 * MINUTE_MS].map(firstUnused)).toEqual([
    at + 1,
    at + 250,
    at - 16 * MINUTE_MS,
  ])
  for (const content of [sample.replace('17', '27'), 'damaged']) {
    writeFileSync(path, content)
    openLastUseFile(path).note(at)
    expect(readFileSync(path, 'utf8')).toBe(sample)
  }
})
