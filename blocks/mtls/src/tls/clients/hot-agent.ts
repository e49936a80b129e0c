// An agent for `node:https` that follows the renewals of a certificate. A `HotTls` holds the current certificate and
// roots.
//
// A connection is retired when it must take no more requests, because its certificate was replaced or is about to
// expire, or because it was opened for a request that has brought a check of its own.

import type { ClientRequest } from 'node:http'
import { Agent, type AgentOptions, type RequestOptions } from 'node:https'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { checkNotPolluted, copyArgument, type Rules, readOptions } from '@leastwise/base'
import { SERVER_NAME } from '../connections/tls-rules.ts'
import { tagOf } from '../options/pool-key.ts'
import { allChecks, checkOfRequest, type ServerCheck } from '../options/server-checks.ts'
import { DIAL_SETTINGS, type DialSettings, dialSettingsOf } from '../options/stock-settings.ts'
import type { ManagerServerName } from '../options/tls-options.ts'
import type { DialOptions, HotTls } from '../renewal/hot-tls-types.ts'
import { whenRetired } from './when-retired.ts'

/** Options of {@link hotAgent}. They are those of an agent of `node:https`, except keys, certificates and roots. */
export interface HotAgentOptions
  extends Omit<DialSettings, 'path' | 'timeout'>,
    Pick<
      AgentOptions,
      | 'family'
      | 'keepAlive'
      | 'keepAliveMsecs'
      | 'localAddress'
      | 'maxFreeSockets'
      | 'maxSockets'
      | 'maxTotalSockets'
      | 'scheduling'
      | 'timeout'
    > {
  /** Turns Nagle's algorithm off for each connection. Not every version of `@types/node` declares this option. */
  readonly noDelay?: boolean | undefined
  /** The name that each server's certificate must have. The default is `swarm-manager`. */
  readonly servername?: ManagerServerName
}

type OwnAgentOptions = Pick<HotAgentOptions, 'servername'>

const AGENT_RULES: Rules<OwnAgentOptions> = { servername: SERVER_NAME }

/** The options that are passed on to the agent of Node, which checks them. */
const NODE_AGENT_OPTIONS = [
  ...DIAL_SETTINGS,
  'agentKeepAliveTimeoutBuffer',
  'defaultPort',
  'host',
  'keepAliveMsecs',
  'maxCachedSessions',
  'maxFreeSockets',
  'maxSockets',
  'maxTotalSockets',
  'port',
  'protocol',
  'proxyEnv',
  'scheduling',
]

/** An idle connection is closed after this time, or earlier if the `Keep-Alive` hint of its server says so. */
const IDLE_TIMEOUT_MS = 5000

/**
 * Behind a proxy, axios builds another agent from the options of ours. These options fail each handshake of such a copy,
 * which would otherwise accept any server that the system trusts. Our agent ignores them.
 */
const REFUSE_COPIES: AgentOptions = { ca: [], rejectUnauthorized: true, servername: 'agent-was-replaced.invalid' }

/** An agent of `node:https` whose connections have the identity of a {@link HotTls}. */
class IdentityAgent extends Agent {
  readonly #hot: HotTls
  readonly #servername: ManagerServerName
  /** The agent's own check. It is not among the agent's options, because those replace the options of a request. */
  readonly #check: ServerCheck | undefined
  readonly #retired = new WeakSet<Duplex>()

  constructor(hot: HotTls, { servername = 'swarm-manager', checkServerIdentity, ...options }: HotAgentOptions) {
    super({ keepAlive: true, ...options, ...REFUSE_COPIES })
    checkNotPolluted('servername')
    this.#hot = hot
    this.#servername = servername
    this.#check = checkServerIdentity
    // This listener runs before Node's, which would give a retired connection to a waiting request. That request then
    // gets a new connection.
    this.prependListener('free', (socket: Duplex) => {
      if (this.#retired.has(socket)) socket.destroy()
    })
  }

  /**
   * Returns the name of a request's pool. Requests with `isSideRequest` get a pool of their own, so that they never
   * take the connection of a long poll. A request with its own check must not take a connection that has skipped that
   * check, so it gets another pool too.
   */
  override getName(target?: RequestOptions & { readonly isSideRequest?: boolean }): string {
    const parts = [super.getName(target)]
    const requestCheck = checkOfRequest(target)
    if (requestCheck) parts.push(tagOf(requestCheck))
    if (target?.isSideRequest === true) parts.push('side')
    return parts.join(':')
  }

  idle(): readonly Duplex[] {
    return Object.values(this.freeSockets).flatMap((sockets) => sockets ?? [])
  }

  /**
   * Node follows a `Keep-Alive` hint only if the agent has a timeout. That timeout would also apply to requests. So the
   * agent has its default timeout only while Node puts a connection into the pool.
   */
  override keepSocketAlive(socket: Duplex): unknown {
    const { timeout } = this.options
    this.options.timeout = timeout ?? IDLE_TIMEOUT_MS
    // Node's method returns whether the connection can be kept, although its type says `void`.
    const keep: (socket: Duplex) => unknown = super.keepSocketAlive.bind(this)
    const isKept = keep(socket)
    if (timeout === undefined) delete this.options.timeout
    return isKept
  }

  override reuseSocket(socket: Duplex, request: ClientRequest): void {
    // The idle timeout from `keepSocketAlive` must not limit the next request.
    if (this.options.timeout === undefined && socket instanceof Socket) socket.setTimeout(0)
    super.reuseSocket(socket, request)
  }

  /**
   * Returns the socket before its handshake, so that the agent counts the connection, and the request can time out or
   * be aborted. No request is sent before the server was admitted.
   */
  override createConnection(target: RequestOptions & Pick<DialOptions, 'handshakeTimeoutMs'>): Duplex {
    const requestCheck = checkOfRequest(target)
    const socket = this.#hot.dial({
      ...dialSettingsOf(target),
      ...(target.handshakeTimeoutMs !== undefined && { handshakeTimeoutMs: target.handshakeTimeoutMs }),
      host: target.host ?? 'localhost',
      port: Number(target.port ?? 443),
      servername: this.#servername,
      protocols: ['http/1.1'],
      checkServerIdentity: allChecks(this.#check, requestCheck),
    })
    // The check may answer differently for the next request. Node does not keep such a connection either.
    // It is not retired at once, because Node hands a new connection to a waiting request with the event `free`.
    if (requestCheck) socket.once('secureConnect', () => this.#retired.add(socket))
    const name = this.getName(target)
    whenRetired(this.#hot, socket, () => {
      this.#retired.add(socket)
      if (this.freeSockets[name]?.includes(socket) === true) closeIdle(socket)
    })
    // After an abort at the end of a response, Node removes its listener before the error. That would end the process.
    return socket.on('error', () => undefined)
  }
}

/** Destroys a connection and removes it from the pool at once. Otherwise a request could get it before `close`. */
function closeIdle(socket: Duplex): void {
  socket.destroy().emit('agentRemove')
}

/** An agent for `node:https` that always uses the current identity of a {@link HotTls}. */
export interface HotAgent {
  /** The agent to pass as the option `agent` of each request. */
  readonly agent: Agent
  /** Closes the idle connections. */
  readonly close: () => void
}

/**
 * Creates an agent for clients of `node:https` that always uses the current identity of `hot`. After the identity has
 * changed, requests use new connections. Old connections close at once if they are idle, and otherwise after their
 * response.
 *
 * Idle connections are kept for up to 5 seconds. A request has no time limit unless you give a `timeout`. A request's
 * own `checkServerIdentity` runs after the checks of `hot` and of the agent. Each such request needs a new connection.
 */
export function hotAgent(hot: HotTls, options: HotAgentOptions = {}): HotAgent {
  const settings = readOptions<OwnAgentOptions>('hotAgent', options, AGENT_RULES, NODE_AGENT_OPTIONS)
  const agent = new IdentityAgent(hot, copyArgument(settings))
  return {
    agent,
    close: () => {
      for (const socket of agent.idle()) closeIdle(socket)
    },
  }
}
