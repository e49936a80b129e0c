import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { createServer, type Server } from 'node:tls'
import type { ConnectRouter } from '@connectrpc/connect'
import { peerOf, serverContextOptions, systemClock, systemDigest, systemRandom } from 'leastwise/identity/node/parts'
import { type Authorizer, allOf } from 'leastwise/identity/parts'
import {
  createSessionRegistry,
  createSwarmRoutes,
  type EvictionsPort,
  type LogBroker,
  type MetadataPort,
  type NodeCredentials,
  type SecretReportsPort,
  type SessionRegistry,
  type SwarmManager,
} from 'leastwise/swarm'
import { createSwarmServer, type RefusedConnection, type ServerLimits, type SwarmServer } from 'leastwise/swarm/node'
import { createJoinToken, trustDigestOf } from 'leastwise/tokens/parts'
import { onTestFinished } from 'vitest'
import {
  type TestCluster,
  type TestNode,
  type TestNodeOptions,
  testCluster,
} from '../../../test/support/test-authority.ts'
import { formatManagerAddress } from '../../packages/swarm/src/client/address.ts'
import type { Clock } from '../../packages/swarm/src/ports.ts'
import { type FakeManager, fakeManager } from './swarm-fake.ts'

/** A manager that listens on loopback, in this process. */
export interface RunningManager {
  readonly nodeId: TestNode['nodeId']
  readonly address: string
  readonly port: number
  readonly cluster: TestCluster
  readonly manager: FakeManager
  readonly server: SwarmServer
  readonly listener: Server
  readonly sessions: SessionRegistry
  /** The connections that were cut for their certificate, as the host is told. */
  readonly refused: readonly RefusedConnection[]
  readonly workerToken: string
  readonly managerToken: string
  /** A member with a certificate, as if it had joined. */
  readonly member: (options?: TestNodeOptions) => Promise<NodeCredentials>
}

export interface StartOptions {
  /** `127.0.0.1` unless given; an IPv6 address without brackets. */
  readonly host?: string
  /** What nodes are told of this manager; where it listens unless given. */
  readonly advertised?: string
  /** Pushes evictions; none are pushed without it. */
  readonly evictions?: EvictionsPort
  /** What operators have signed; nothing without it. */
  readonly metadata?: MetadataPort
  /** Takes what nodes say of their secrets; nodes are told that it does not know the call without it. */
  readonly secretReports?: SecretReportsPort
  /** Lets nodes leave; nodes are told that it does not know the call without it. */
  readonly departure?: SwarmManager['departure']
  /** Admits nodes by a JWT, and tells the standing of an identity. */
  readonly ruleJoin?: SwarmManager['ruleJoin']
  /** Reads what tasks print; nodes are asked for nothing without it. */
  readonly logs?: LogBroker
  /** More methods, which any caller may call. */
  readonly openRoutes?: (router: ConnectRouter) => void
  /** Serves on a server of `node:http2`, as hosts may, too. */
  readonly isHttp2?: boolean
  readonly cluster?: TestCluster
  readonly clock?: Clock
  readonly limits?: Partial<ServerLimits>
  readonly periodMs?: number
  /** Asked about each call of a member, too. */
  readonly authorize?: Authorizer
  /** Whose certificate counts no more, as that of an issuer which was removed. */
  readonly isNobody?: (serial: string) => boolean
}

export const credentialsOf = (node: TestNode, cluster: TestCluster): NodeCredentials => ({
  nodeId: node.nodeId,
  clusterId: cluster.clusterId,
  role: node.role,
  privateKey: node.privateKey,
  certificateChain: node.certificateChain,
  trustBundle: new TextEncoder().encode(node.trustBundle),
  notBefore: node.certificate.notBefore,
  notAfter: node.certificate.notAfter,
})

/** A join token for a bundle. */
export const tokenFor = (bundle: Uint8Array): string =>
  createJoinToken({ trustDigest: trustDigestOf(bundle, systemDigest), random: systemRandom }).token

export async function startManager(options: StartOptions = {}): Promise<RunningManager> {
  const cluster = options.cluster ?? (await testCluster())
  const own = await cluster.issue({ role: 'manager' })
  const { host = '127.0.0.1' } = options
  let address = ''
  const manager = fakeManager(cluster, () => options.advertised ?? address)
  manager.adopt(own.nodeId, 'manager')
  const clock = options.clock ?? systemClock
  const sessions = createSessionRegistry({ random: systemRandom, periodMs: options.periodMs ?? 1000, spreadMs: 50 })
  const roots = [cluster.root]
  const refused: RefusedConnection[] = []
  const more = {
    ...(options.evictions === undefined ? {} : { evictions: options.evictions }),
    ...(options.departure === undefined ? {} : { departure: options.departure }),
    ...(options.ruleJoin === undefined ? {} : { ruleJoin: options.ruleJoin }),
    ...(options.metadata === undefined ? {} : { metadata: options.metadata }),
    ...(options.secretReports === undefined ? {} : { secretReports: options.secretReports }),
  }
  // A test may change the manager later.
  const served = Object.assign(Object.create(manager) as FakeManager, more)
  const routes = createSwarmRoutes(served, {
    ...{ clock, sessions, authorize: allOf(manager.authorize, options.authorize ?? (() => undefined)) },
    ...(options.logs === undefined ? {} : { logs: options.logs }),
  })
  const server = createSwarmServer({
    routes: (router) => {
      routes(router)
      options.openRoutes?.(router)
    },
    identify: (socket) => {
      const peer = peerOf(socket, { roots, clusterId: cluster.clusterId, now: Date.now() })
      return peer !== null && options.isNobody?.(peer.serial) === true ? null : peer
    },
    authorize: manager.authorize,
    onRefused: (refusal) => refused.push(refusal),
    ...(options.limits === undefined ? {} : { limits: options.limits }),
  })
  const tls = { ...serverContextOptions(own), ...server.serverOptions }
  const listener: Server = options.isHttp2 === true ? createSecureServer(tls) : createServer(tls)
  server.attach(listener)
  await new Promise<void>((resolve) => {
    listener.listen(0, host, resolve)
  })
  const { port } = listener.address() as AddressInfo
  address = formatManagerAddress({ host, port })
  manager.managers.set([{ nodeId: own.nodeId, address: options.advertised ?? address, weight: 1 }])
  onTestFinished(async () => {
    await server.close({ graceMs: 0 })
  })
  const workerToken = tokenFor(manager.trustBundle())
  const managerToken = tokenFor(manager.trustBundle())
  manager.tokens.set(workerToken, 'worker')
  manager.tokens.set(managerToken, 'manager')
  return {
    nodeId: own.nodeId,
    address,
    port,
    cluster,
    manager,
    server,
    listener,
    sessions,
    refused,
    workerToken,
    managerToken,
    member: async (node) => {
      const issued = await cluster.issue(node)
      manager.adopt(issued.nodeId, issued.role)
      return credentialsOf(issued, cluster)
    },
  }
}
