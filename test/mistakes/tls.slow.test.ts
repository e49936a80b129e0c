import { once } from 'node:events'
import { createServer } from 'node:https'
import { PassThrough } from 'node:stream'
import { connect, type TLSSocket } from 'node:tls'
import * as node from 'leastwise/identity/node/parts'
import { noEvictions } from 'leastwise/identity/parts'
import {
  CHECKS,
  DAY_MS,
  domains,
  evictionOf,
  hold,
  LIMITS,
  manager,
  now,
  otherClusterId,
  otherRoot,
  root,
  trust,
  viewWith,
  worker,
} from './support/cluster.ts'
import { callWith, callWithSurplus, decision } from './support/decision.ts'
import { OTHER_SERVERS } from './support/members.ts'
import { pass, refuse, returnedRefusals } from './support/mistakes.ts'
import { isServed, listen, respond } from './support/network.ts'

const serverOf = ({ tls }: typeof worker) =>
  createServer({ ...node.serverContextOptions(tls), ALPNProtocols: ['http/1.1'] }, respond)

/** Returns the server's end of a connection from the worker. A row reuses it, so it also tests the cached result. */
async function connection(): Promise<TLSSocket> {
  const server = serverOf(manager)
  connect({ ...node.clientContextOptions(worker.tls), host: '127.0.0.1', port: await listen(server) }).on('error', pass)
  return ((await once(server, 'secureConnection')) as [TLSSocket])[0]
}

const wrongEvictions = (evicted: typeof worker) => ({
  'evictions: no view': { evictions: { view: undefined } },
  'evictions: a view': { evictions: viewWith(evictionOf(evicted)) },
  'evictions: a list': { evictions: [evictionOf(evicted)] },
})

for (const [what, change] of Object.entries({
  'an expired certificate': { now: now + DAY_MS },
  'another cluster': { clusterId: otherClusterId },
  'another root': { roots: [otherRoot] },
}))
  decision(`peerOf refuses ${what}`, async () => {
    const socket = await connection()
    return {
      bad: { ...trust, ...change },
      good: trust,
      run: (given) => callWithSurplus(node.peerOf, [socket], given),
      foreign: { ...CHECKS, argument: 'manager' },
    }
  })

for (const [field, bad] of OTHER_SERVERS)
  decision(`peerOf refuses a client with another ${field}`, async () => {
    const socket = await connection()
    return {
      bad,
      good: { role: 'worker', zone: 'web', nodeId: worker.peer.nodeId },
      run: (limits) => node.peerOf(socket, { ...trust, ...limits }),
      accepts: { [`${field}: omitted`]: 'optional' },
    }
  })

decision('svidOf refuses an evicted node', async () => {
  const socket = await connection()
  return {
    bad: { domains, now, evictions: hold(viewWith(evictionOf(worker))) },
    good: { evictions: hold() },
    run: (options) => node.svidOf(socket, options),
    more: wrongEvictions(worker),
    foreign: { ...CHECKS, spiffeId: 'spiffe://shop.test/pay', trustDomain: 'other.test' },
    accepts: { 'evictions: omitted': 'optional' },
  }
})

const open = {
  roots: () => trust.roots,
  now: Date.now,
  evictions: hold(),
  whenStale: 'refuse' as const,
  authorize: pass,
}
const throughGate =
  (socket: TLSSocket) =>
  ({ argument, ...options }: typeof open & { argument?: unknown }) => {
    using gate = node.createPeerGate(options)
    return callWith(gate.peerOf, socket, argument)
  }

decision('a peer gate refuses a peer that its authorizer refuses', async () => ({
  bad: { ...open, authorize: refuse },
  good: open,
  run: throughGate(await connection()),
  more: returnedRefusals('authorize'),
  foreign: { ...CHECKS, argument: 'manager' },
  accepts: { 'authorize: omitted': 'optional' },
}))

decision('a peer gate refuses each peer while the list is stale', async () => ({
  bad: { ...open, evictions: hold(noEvictions) },
  good: open,
  run: throughGate(await connection()),
}))

const AUTHORIZER = {
  bad: { authorize: refuse },
  good: { authorize: pass },
  more: returnedRefusals('authorize'),
} as const

decision('a connection registry binds no refused peer', {
  ...AUTHORIZER,
  run: (options) => node.createConnectionRegistry(options).bind(new PassThrough(), worker.peer),
})

decision('a connection registry disconnects a peer that is refused later', {
  ...AUTHORIZER,
  run: ({ authorize }) => {
    let current = pass
    const registry = node.createConnectionRegistry({ authorize: () => current() })
    registry.bind(new PassThrough(), worker.peer)
    current = authorize
    return registry.recheck().length === 0
  },
})

decision('hotTls serves no peer that admit refuses', {
  bad: { admit: refuse },
  good: { admit: pass },
  run: async (options) => {
    const hot = node.hotTls(manager.tls, options)
    const server = createServer(hot.serverOptions(['http/1.1']), respond)
    hot.serve(server)
    return await isServed(await listen(server), node.clientContextOptions(worker.tls))
  },
  more: returnedRefusals('admit'),
  foreign: CHECKS,
  accepts: { 'admit: omitted': 'optional' },
})

for (const [call, optionsFor] of Object.entries({
  clientContextOptions: (checks: node.ManagerTrust) => node.clientContextOptions(worker.tls, 'swarm-manager', checks),
  anonymousContextOptions: (checks: node.ManagerTrust) =>
    node.anonymousContextOptions(root.pem, 'swarm-manager', checks),
})) {
  const run = async (checks: object) => await isServed(await listen(serverOf(manager)), optionsFor(checks))

  decision<typeof AUTHORIZER.bad>(`${call} calls no server that its authorizer refuses`, {
    ...AUTHORIZER,
    run,
    foreign: { ...LIMITS, role: 'worker', admit: refuse },
    accepts: { 'authorize: omitted': 'optional' },
  })

  decision<node.ManagerTrust>(`${call} calls no evicted server`, {
    bad: { evictions: hold(viewWith(evictionOf(manager))) },
    good: { evictions: hold() },
    run,
    more: wrongEvictions(manager),
    accepts: { 'evictions: omitted': 'optional' },
  })
}
