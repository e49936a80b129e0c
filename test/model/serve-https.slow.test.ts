// A longer search: MODEL_SEED=7 MODEL_RUNS=100 npx vitest run test/model/serve-https
import { once } from 'node:events'
import type { Server } from 'node:https'
import { connect } from 'node:net'
import * as fc from 'fast-check'
import {
  type BlockEvent,
  type CaNode,
  memoryStore,
  type OpenIdentity,
  openCa,
  openIdentity,
  type Store,
} from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { type HostPair, leafIn, namesIn, renewPair, watchPairs } from '../blocks/machine/hosts/support.ts'
import { closedAtEnd, listen, newCsr } from '../blocks/machine/support.ts'
import { send, watchWarnings } from '../blocks/protocol/support.ts'
import { until } from '../support/until.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 4)
const CALLS = ['join', 'join', 'reuse', 'revoked', 'renew', 'renew', 'restart', 'evict', 'outage', 'signHost'] as const

const steps = fc.record({
  call: fc.constantFrom(...CALLS),
  server: fc.constantFrom(0, 1),
  worker: fc.nat(5),
  zone: fc.constantFrom('pay', 'web'),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never

interface Worker {
  identity: OpenIdentity
  isEvicted: boolean
  /** The host certificates since its last start. */
  pairs: readonly HostPair[]
  readonly store: Store
  readonly token: string
  readonly tokenId: string
  /** The id and the zone at the join. */
  readonly name: string
}

const hosts = ({ nodeId, zone }: CaNode | OpenIdentity): string[] => [`${nodeId}.${zone}.internal`]

/** Its listener responds with the id and the zone of the caller. */
async function openServer(store: Store) {
  const events: BlockEvent[] = []
  const onEvent = (event: BlockEvent): number => events.push(event)
  const ca = closedAtEnd(await openCa({ store, onEvent, temporary: { zones: ['web'] }, hosts }))
  const tokens = closedAtEnd(await openJoinTokens({ store, onEvent, trustBundle: () => ca.trustBundle }))
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), onEvent, ca }))
  const server = me.serveHttps({ tokens }, (request, response) => {
    const { nodeId, zone } = me.peerOf(request)
    response.end(`${nodeId} ${zone}`)
  })
  return { ca, tokens, server, events, url: await listen(server) }
}

/** Each server knows the token of each member, and has reported each eviction. One of them has reported each join. */
async function checkRecords(servers: readonly Awaited<ReturnType<typeof openServer>>[], workers: readonly Worker[]) {
  const evicted = workers.filter(({ isEvicted }) => isEvicted).map(({ identity }) => identity.nodeId)
  for (const { ca, events } of servers) {
    for (const { identity, isEvicted, tokenId } of workers)
      expect((await ca.node(identity.nodeId))?.tokenId).toBe(isEvicted ? undefined : tokenId)
    expect(events.flatMap((each) => (each.event === 'node-removed' ? each.nodeId : [])).sort()).toEqual(evicted.sort())
  }
  const all = servers.flatMap(({ events }) => events)
  expect(new Map(all.flatMap((each) => (each.event === 'node-joined' ? [[each.nodeId, each.tokenId]] : [])))).toEqual(
    new Map(workers.map(({ identity, tokenId }) => [identity.nodeId, tokenId])),
  )
  expect(JSON.stringify(all)).not.toContain('SWMTKN')
  // Each host certificate has the name of its node and an event, and does not outlast its node.
  for (const { identity, pairs } of workers)
    for (const pair of pairs) {
      const { dnsNames, serial, notAfter } = leafIn(pair)
      expect(dnsNames).toEqual(hosts(identity))
      expect(notAfter).toBeLessThanOrEqual(identity.expiresAt)
      expect(all.filter((each) => 'serial' in each && each.serial === serial)).toMatchObject([
        { event: 'host-certificate-issued', nodeId: identity.nodeId },
      ])
    }
  // Only the zone `web` is temporary.
  for (const { identity } of workers) expect(identity.expiresAt < Date.now() + 3_601_000).toBe(identity.zone === 'web')
}

/** The close must end, although a client has not yet begun its handshake. */
async function stopWhileConnecting(server: Server, origin: string): Promise<void> {
  const client = connect(Number(new URL(origin).port), '127.0.0.1').on('error', () => undefined)
  await Promise.all([once(server, 'connection'), once(client, 'connect')])
  const closed = once(server, 'close')
  server.close().closeAllConnections()
  await closed
  client.destroy()
}

/** Returns the calls that were made. */
async function runSteps(sequence: readonly Step[]): Promise<readonly string[]> {
  const shared = memoryStore()
  const servers = [await openServer(shared), await openServer(shared)]
  const url = servers.map((server) => server.url)
  const open = async (store: Store, token?: string): Promise<OpenIdentity> =>
    closedAtEnd(await openIdentity({ store, url, token }))
  const [workers, made] = [[] as Worker[], [] as string[]]
  for (const step of sequence) {
    const { ca, tokens, server, url: origin } = servers[step.server]!
    const worker = workers[step.worker % workers.length]
    const call = worker === undefined ? 'join' : step.call
    const calls = {
      join: async () => {
        const [{ token, id: tokenId }, store] = [
          await tokens.create({ role: 'worker', zone: step.zone }),
          memoryStore(),
        ]
        const identity = await open(store, token)
        const pairs = await watchPairs(identity)
        workers.push({
          identity,
          pairs,
          store,
          token,
          tokenId,
          isEvicted: false,
          name: `${identity.nodeId} ${step.zone}`,
        })
      },
      reuse: async () => await expect(open(memoryStore(), worker!.token)).rejects.toThrowCode('TOKEN_EXHAUSTED'),
      revoked: async () => {
        const { id, token } = await tokens.create({ role: 'worker' })
        await tokens.revoke(id)
        await expect(open(memoryStore(), token)).rejects.toThrowCode('TOKEN_REVOKED')
      },
      renew: async () => {
        if (worker!.isEvicted) await expect(worker!.identity.renewNow()).rejects.toThrowCode('NODE_EVICTED')
        else await renewPair(worker!.identity, worker!.pairs)
      },
      restart: async () => {
        if (worker!.isEvicted) return
        await worker!.identity.close()
        worker!.identity = await open(worker!.store)
        worker!.pairs = await watchPairs(worker!.identity)
      },
      signHost: async () => {
        const cert = await ca.signHost(await newCsr(), { hosts: [`${step.zone}.example`] })
        expect(namesIn({ cert })).toBe(`DNS:${step.zone}.example`)
      },
      evict: async () => {
        await ca.evict(worker!.identity.nodeId)
        worker!.isEvicted = true
      },
      // At most one server is down, so each call must fail over to the other one.
      outage: async () => {
        if (!server.listening) await once(server.listen(Number(new URL(origin).port), '127.0.0.1'), 'listening')
        else if (servers.every((each) => each.server.listening)) await stopWhileConnecting(server, origin)
      },
    }
    await calls[call]()
    made.push(call)

    const members = workers.filter(({ isEvicted }) => !isEvicted).map(({ identity }) => identity.nodeId)
    const listed = (await servers[1 - step.server]!.ca.nodes()).filter(({ role }) => role === 'worker')
    expect(listed.map(({ nodeId }) => nodeId).sort()).toEqual(members.sort())
    for (const { url: running } of servers.filter((each) => each.server.listening))
      for (const { identity, isEvicted, name } of workers) {
        const ask = async () => await send(`${running}/who`, identity.clientOptions())
        // The other server learns of an eviction at its next poll.
        if (isEvicted) await until('the refusal', async () => (await ask().catch(() => [0]))[0] !== 200)
        else expect(await ask()).toEqual([200, name])
      }
    await checkRecords(servers, workers)
  }
  return made
}

it(
  'serveHttps serves exactly the members that joined by url, under random joins, used tokens, renewals, host certificates, restarts, evictions and outages of two servers',
  async () => {
    // An evicted worker warns that it cannot renew.
    watchWarnings()
    const made = new Set<string>()
    await fc.assert(
      fc.property(fc.array(steps, { minLength: 25, maxLength: 25 }), async (sequence) => {
        for (const call of await runSteps(sequence)) made.add(call)
      }),
      { seed: SEED, numRuns: RUNS, endOnFailure: true },
    )
    expect(made).toEqual(new Set(CALLS))
  },
  RUNS * 60_000,
)
