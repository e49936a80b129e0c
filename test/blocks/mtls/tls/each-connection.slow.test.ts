// The SDK's rows of the table in `each-connection.ts`. Give each new way to get TLS options or an agent its row.

import type { Agent } from 'node:https'
import { type ConnectionOptions, connect } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import {
  anonymousContextOptions,
  clientContextOptions,
  type IdentityClients,
  memoryStore,
  type OpenIdentity,
  openIdentity,
} from 'leastwise/identity/node'
import {
  type HotTls,
  hotAgent,
  hotDispatcher,
  hotGrpcChannel,
  hotHttp2,
  hotTls,
  type ManagerTrust,
  type TlsIdentity,
} from 'leastwise/identity/node/parts'
import { evictionBook, viewOf } from 'leastwise/identity/parts'
import * as undici from 'undici'
import { onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { closedAtEnd, memoryCa, newGrant } from '../../machine/support.ts'
import {
  describeEachConnection,
  NODE_KEEPS_CHECKED_REQUESTS,
  type Parties,
  type Way,
} from '../support/each-connection.ts'
import { serverIdentity } from '../support/server-identity.ts'
import {
  type Client,
  keepAliveAgent,
  withAgent,
  withFetch,
  withGrpc,
  withHttp2,
  withHttps,
  withSocket,
  withWebSocket,
} from '../support/tls-clients.ts'
import { identityOf } from '../support/tls-support.ts'

const DAY_MS = 86_400_000

function refuseServer(): never {
  throw new Error('this client wants another server')
}

/** A client of the pure functions, and a manager. Both clients get the same agent of Node, as a whole process does. */
const pure = (create: (identity: TlsIdentity, trust: ManagerTrust, sharedAgent: Agent) => Client) => async () => {
  const cluster = await testCluster()
  const [manager, worker] = [await cluster.issue({ role: 'manager' }), identityOf(await cluster.issue())]
  const [evictions, sharedAgent] = [{ view: viewOf(evictionBook.initial) }, keepAliveAgent()]
  const evict = async (): Promise<void> => {
    const at = Math.floor(Date.now() / 1000) * 1000
    const eviction = { kind: 'node', nodeId: manager.nodeId, reason: 'key-compromise', at, until: at + DAY_MS } as const
    const events = evictionBook.decide(evictionBook.initial, { type: 'add', evictions: [eviction] })
    evictions.view = viewOf(events.reduce(evictionBook.evolve, evictionBook.initial))
    await Promise.resolve()
  }
  return {
    server: secureContextOptions(identityOf(manager)),
    client: create(worker, { evictions }, sharedAgent),
    wantsAnother: create(worker, { evictions, authorize: refuseServer }, sharedAgent),
    evict,
  }
}

/** A client of `hotTls`. It has no gate, so nothing closes its open connections at an eviction. */
const hot = (create: (tls: HotTls) => Client) =>
  pure((identity, managers) => {
    const tls = hotTls(identity, { managers })
    onTestFinished(() => tls.cut(new Error('the test has ended')))
    return create(tls)
  })

/** A client of `openIdentity`, and a worker of the zone `pay`. */
const block = (create: (identity: OpenIdentity, server: { readonly zone: string }) => Client) => async () => {
  const ca = await memoryCa()
  const join = async (zone: string): Promise<OpenIdentity> => {
    const grant = { ...newGrant(), zone }
    const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    const options = { store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign }
    return closedAtEnd(await openIdentity(options))
  }
  const [api, shop] = [await join('pay'), await join('web')]
  await shop.updateEvictions(await ca.evictions())
  const evict = async (): Promise<void> => {
    await ca.evict(api.nodeId)
    await shop.updateEvictions(await ca.evictions())
  }
  const [client, wantsAnother] = [create(shop, { zone: 'pay' }), create(shop, { zone: 'other' })]
  return { server: { ...api.tls() }, client, wantsAnother, evict }
}

type AttemptOptions = IdentityClients & { readonly agent: Agent }

/** A client from the options of the function `join` or `renew`, whose call lasts until the test ends, and a manager. */
const attempt = (step: 'join' | 'renew', create: (options: AttemptOptions) => Client) => async () => {
  const [ca, grant] = [await memoryCa(), newGrant()]
  const manager = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  const testHasEnded = new Promise<void>((resolve) => onTestFinished(() => resolve()))
  const options = await new Promise<AttemptOptions>((resolve, reject) => {
    const wait = async (_csr: string, given: AttemptOptions): Promise<string> => {
      resolve(given)
      await testHasEnded
      throw new Error('the test has ended')
    }
    const machine = { store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign, [step]: wait }
    const run = async (): Promise<void> => {
      await using identity = await openIdentity({ ...machine, onRenewalFailed: () => undefined })
      await identity.renewNow()
    }
    run().catch(reject)
  })
  return { server: { ...manager.tls() }, client: create(options) }
}

/** A client of `identity.tls`, and a server outside the cluster. */
const login = (settings: object, create: (options: ConnectionOptions) => Client) => async (): Promise<Parties> => {
  const identity = closedAtEnd(await openIdentity({ store: memoryStore(), ca: await memoryCa() }))
  const server = await serverIdentity()
  return { server, client: create(identity.tls({ ca: server.root.pem, servername: 'localhost', ...settings })) }
}

const toManager = (identity: TlsIdentity, trust: ManagerTrust): ConnectionOptions =>
  clientContextOptions(identity, 'swarm-manager', trust)
const toCa = ({ trustBundle }: TlsIdentity, trust: ManagerTrust): ConnectionOptions =>
  anonymousContextOptions(trustBundle, 'swarm-ca', trust)
const inAgent = (options: ConnectionOptions): Client => withAgent(keepAliveAgent(options))
/** The connector holds the sessions of `undici`, and outlasts its connections. */
const inUndici = (options: object): Client =>
  withFetch(() => new undici.Agent({ connect: undici.buildConnector(options) }))

/** The remedy that the manual gives for `identity.tls`. */
const NO_SESSIONS = { maxCachedSessions: 0 }

/** Options that are made for each request get a new connection after an eviction. */
const FOR_EACH_REQUEST = {
  keeps: NODE_KEEPS_CHECKED_REQUESTS ? 'until an eviction' : 'no connection',
  copy: 'keeps the checks',
} as const
const IN_AGENT = { keeps: 'beyond an eviction', copy: 'keeps the checks' } as const

const PURE_OPTIONS: readonly Way[] = [
  {
    name: 'clientContextOptions in an agent',
    open: pure((identity, trust) => inAgent(toManager(identity, trust))),
    ...IN_AGENT,
  },
  {
    name: 'clientContextOptions for each request',
    open: pure((identity, trust, agent) => withHttps(() => ({ ...toManager(identity, { ...trust }), agent }))),
    ...FOR_EACH_REQUEST,
  },
  {
    name: 'clientContextOptions in undici',
    open: pure((identity, trust) => inUndici(toManager(identity, trust))),
    keeps: 'beyond an eviction',
  },
  {
    name: 'clientContextOptions for a WebSocket',
    open: pure((identity, trust) => withWebSocket(() => toManager(identity, trust))),
    keeps: 'no connection',
  },
  {
    name: 'clientContextOptions for tls.connect',
    open: pure((identity, trust) => withSocket((where) => connect({ ...where, ...toManager(identity, trust) }))),
    keeps: 'no connection',
  },
  {
    name: 'anonymousContextOptions in an agent',
    open: pure((identity, trust) => inAgent(toCa(identity, trust))),
    ...IN_AGENT,
  },
  {
    name: 'anonymousContextOptions for each request',
    open: pure((identity, trust, agent) => withHttps(() => ({ ...toCa(identity, { ...trust }), agent }))),
    ...FOR_EACH_REQUEST,
  },
]

const HOT_TLS: readonly Way[] = [
  {
    name: 'hot.clientOptions in an agent',
    open: hot((tls) => inAgent(tls.clientOptions('swarm-manager', ['http/1.1']))),
    ...IN_AGENT,
  },
  {
    name: 'hot.clientOptions for each request',
    open: pure((identity, managers, agent) => {
      const tls = hotTls(identity, { managers })
      return withHttps(() => ({ ...tls.clientOptions('swarm-manager', ['http/1.1']), agent }))
    }),
    ...FOR_EACH_REQUEST,
  },
  {
    name: 'hot.dial',
    open: hot((tls) => withSocket((where) => tls.dial({ ...where, servername: 'swarm-node', protocols: [] }))),
    keeps: 'no connection',
    takesCheck: true,
  },
  {
    name: 'hotAgent',
    open: hot((tls) => withAgent(hotAgent(tls, { timeout: 600_000 }).agent)),
    keeps: 'beyond an eviction',
    takesCheck: true,
    copy: 'fails',
  },
  {
    name: 'hotDispatcher',
    open: hot((tls) =>
      withFetch(
        (own) =>
          hotDispatcher(tls, (connector) => new undici.Agent({ connect: connector }), { connect: own }).dispatcher,
      ),
    ),
    keeps: 'beyond an eviction',
    takesCheck: true,
  },
  {
    name: 'hotGrpcChannel',
    open: hot((tls) => withGrpc((target) => hotGrpcChannel(tls, grpc, { target }))),
    keeps: 'beyond an eviction',
    usesProxy: true,
  },
  { name: 'hotHttp2', open: hot((tls) => withHttp2((url) => hotHttp2(tls, url))), keeps: 'beyond an eviction' },
]

const OUR_AGENT = { keeps: 'until an eviction', takesCheck: true, copy: 'fails' } as const

const IDENTITY: readonly Way[] = [
  {
    name: 'identity.clientOptions for a zone',
    open: block((identity, server) => withHttps(() => identity.clientOptions({ ...server }))),
    ...OUR_AGENT,
  },
  {
    name: 'identity.clientOptions for a role',
    open: block((identity, server) =>
      withHttps(() => identity.clientOptions(server.zone === 'pay' ? { role: 'worker' } : server)),
    ),
    ...OUR_AGENT,
  },
  {
    name: 'identity.clientOptions for a WebSocket',
    open: block((identity, server) => withWebSocket(() => identity.clientOptions(server))),
    keeps: 'no connection',
    takesCheck: true,
  },
  {
    name: 'identity.dispatcher',
    open: block((identity, server) => withFetch((own) => identity.dispatcher(undici, server, { connect: own }))),
    keeps: 'until an eviction',
    takesCheck: true,
  },
  {
    name: 'identity.grpcChannel',
    open: block((identity, server) => withGrpc((target) => identity.grpcChannel(grpc, { target, ...server }))),
    keeps: 'until an eviction',
    usesProxy: true,
  },
]

const JOIN_AND_RENEW: readonly Way[] = [
  {
    name: 'the agent of join',
    open: attempt('join', ({ agent }) => withAgent(agent)),
    keeps: 'no connection',
    takesCheck: true,
    copy: 'keeps the checks',
  },
  { name: 'the agent of renew', open: attempt('renew', ({ agent }) => withAgent(agent)), ...OUR_AGENT },
  ...(['join', 'renew'] as const).flatMap((step): Way[] => [
    {
      name: `the dispatcher of ${step}`,
      open: attempt(step, ({ dispatcher }) => withFetch((own) => dispatcher(undici, undefined, { connect: own }))),
      keeps: 'until an eviction',
      takesCheck: true,
    },
    {
      name: `the grpcChannel of ${step}`,
      open: attempt(step, ({ grpcChannel }) => withGrpc((target) => grpcChannel(grpc, { target }))),
      keeps: 'until an eviction',
      usesProxy: true,
    },
  ]),
]

// The first row also proves that the table's server gives tickets that a client takes.
const LOGINS: readonly Way[] = [
  { name: 'identity.tls in undici', open: login({}, inUndici), keeps: 'beyond an eviction', resumes: true },
  { name: 'identity.tls in an agent', open: login({}, inAgent), ...IN_AGENT },
  { name: 'identity.tls without sessions in undici', open: login(NO_SESSIONS, inUndici), keeps: 'beyond an eviction' },
  {
    name: 'identity.tls for each request',
    open: login({}, (options) => {
      const agent = keepAliveAgent()
      return withHttps(() => ({ ...options, agent }))
    }),
    ...IN_AGENT,
  },
  {
    name: 'identity.tls for tls.connect, as in a database driver',
    open: login({}, (options) => withSocket((where) => connect({ ...where, ...options }))),
    keeps: 'no connection',
  },
]

describeEachConnection([...PURE_OPTIONS, ...HOT_TLS, ...IDENTITY, ...JOIN_AND_RENEW, ...LOGINS])
