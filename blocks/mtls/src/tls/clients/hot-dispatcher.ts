// Lets `undici` and `fetch` follow the renewals of a certificate. A `HotTls` holds the current certificate and roots.
//
// `undici` cannot retire a single connection. So the application gets a proxy, and the whole dispatcher behind it is
// replaced when one of its connections must take no more requests.

import { EventEmitter } from 'node:events'
import type { TLSSocket } from 'node:tls'
import { checkNotPolluted, copySettings, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import { keepAlive } from '@leastwise/base/node/platform.ts'
import { undiciConnections } from '../connections/cut-connection.ts'
import { onDrainNotice } from '../connections/drain-session.ts'
import { sessionOf } from '../connections/private-fields.ts'
import { ALPN_PROTOCOLS, SERVER_NAME } from '../connections/tls-rules.ts'
import { whenAdmitted } from '../connections/when-admitted.ts'
import { DIAL_SETTINGS, type DialSettings, dialSettingsOf } from '../options/stock-settings.ts'
import type { AlpnProtocol, ManagerServerName } from '../options/tls-options.ts'
import type { Dialer, HotTls } from '../renewal/hot-tls-types.ts'
import { whenRetired } from './when-retired.ts'

/** The address that `undici` passes to a {@link Connector}. */
export interface ConnectorTarget {
  readonly hostname: string
  readonly port: string
  readonly localAddress?: string | null
}

/** A function that opens a connection. `Client`, `Pool` and `Agent` of `undici` take it as their option `connect`. */
export type Connector = (
  target: ConnectorTarget,
  callback: (...result: [null, TLSSocket] | [Error, null]) => void,
) => void

/** Options of {@link hotDispatcher}. */
export interface HotConnectorOptions {
  /** The name that each server's certificate must have. The default is `swarm-manager`. */
  readonly servername?: ManagerServerName
  /** The protocols to offer through ALPN. The default is only HTTP/1.1, which a dispatcher without `allowH2` uses. */
  readonly protocols?: readonly AlpnProtocol[]
  /**
   * Socket and TLS settings, as in the option `connect` of `undici`. `timeout` limits the handshake, and 0 means no
   * limit.
   */
  readonly connect?: DialSettings
}

const CONNECTOR_RULES: Rules<HotConnectorOptions> = {
  servername: SERVER_NAME,
  protocols: optional(ALPN_PROTOCOLS),
  connect: optional(OBJECT),
}

function readConnectorOptions(call: string, options: HotConnectorOptions): HotConnectorOptions {
  const settings = readOptions(call, options, CONNECTOR_RULES)
  // Node checks the values of these settings.
  readOptions<object>(`${call}: connect`, settings.connect ?? {}, {}, DIAL_SETTINGS)
  return copySettings(settings)
}

/** The delay of TCP keep-alive that `undici` sets, in milliseconds. */
const KEEP_ALIVE_DELAY_MS = 60_000

/**
 * Calls `retire` when an HTTP/2 server announces its GOAWAY frame. `undici` would keep sending until that frame
 * arrives, and it cannot repeat a refused request whose body is a stream, as each body of `fetch` is.
 */
function retireAtDrainNotice(socket: TLSSocket, retire: () => void): void {
  const session = socket.alpnProtocol === 'h2' ? sessionOf(socket) : undefined
  if (session !== undefined) onDrainNotice(session, retire)
}

/** @param retire - Called when one of the connections must take no more requests. */
function createConnector(hot: Dialer, options: HotConnectorOptions, retire: () => void): Connector {
  checkNotPolluted('servername')
  const { protocols = ['http/1.1'], servername = 'swarm-manager' } = options
  const { timeout, ...settings } = dialSettingsOf(options.connect ?? {})
  const tcp: { keepAlive: boolean; keepAliveInitialDelay: number } = {
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS,
    ...settings,
  }
  return ({ hostname, port, localAddress }, callback) => {
    const socket = hot.dial({
      ...settings,
      ...dialSettingsOf({ localAddress }),
      ...(timeout === undefined ? {} : { handshakeTimeoutMs: timeout === 0 ? Infinity : timeout }),
      host: hostname,
      port: port === '' ? 443 : Number(port),
      protocols,
      servername,
    })
    if (tcp.keepAlive) keepAlive(socket, tcp.keepAliveInitialDelay)
    socket.setNoDelay()
    whenRetired(hot, socket, retire)
    whenAdmitted(socket, (error) => {
      // From now on, `cutConnection` destroys this socket with the code `UND_ERR_SOCKET`. That must not happen during
      // the handshake: after a connector has failed with that code, `undici` connects again without end.
      undiciConnections.add(socket)
      if (error !== null) {
        callback(error, null)
        return
      }
      // `undici` opens its HTTP/2 session during this call.
      callback(null, socket)
      retireAtDrainNotice(socket, retire)
    })
  }
}

/** The methods of an `undici` dispatcher that {@link hotDispatcher} needs. */
export interface ClosableDispatcher {
  dispatch: (...call: never[]) => boolean
  /** Stops accepting requests, and resolves when the running requests have ended. */
  close: () => Promise<void>
  destroy: (error: Error | null) => Promise<void>
}

/** An `undici` dispatcher that always uses the current identity of a {@link HotTls}. */
export interface HotDispatcher<Dispatcher extends ClosableDispatcher> extends AsyncDisposable {
  /**
   * The dispatcher for your requests. It stays the same object, and forwards all methods, properties and events to the
   * dispatcher of the current identity.
   */
  readonly dispatcher: Dispatcher
  /** Closes the dispatcher after its running requests have ended. */
  readonly close: () => Promise<void>
}

const EVENTS = ['connect', 'connectionError', 'disconnect', 'drain'] as const

type Done = (error: unknown, result: null) => void

/** `close` and `destroy` of `undici` take a callback, or else return a promise. */
function settle(work: Promise<unknown>, done: Done | undefined): Promise<null> | undefined {
  if (done === undefined) return work.then(() => null)
  work.then(
    () => {
      done(null, null)
    },
    (error: unknown) => {
      done(error, null)
    },
  )
  return undefined
}

/**
 * Creates an `undici` dispatcher that always uses the current identity of `hot`. After the identity has changed,
 * requests go to a new inner dispatcher with new connections. The old one closes when its requests have ended.
 *
 * @param create - Creates a `Client`, `Pool` or `Agent` with this connector as its option `connect`. Do not create a
 *   `ProxyAgent` or an `EnvHttpProxyAgent`: through a proxy, they skip the connector and its checks of the server.
 */
export function hotDispatcher<Dispatcher extends ClosableDispatcher>(
  hot: HotTls,
  create: (connect: Connector) => Dispatcher,
  options: HotConnectorOptions = {},
): HotDispatcher<Dispatcher> {
  return createDispatcher(hot, create, readConnectorOptions('hotDispatcher', options))
}

/** Does the work of {@link hotDispatcher}, also for a client without a certificate. */
export function createDispatcher<Dispatcher extends ClosableDispatcher>(
  hot: Dialer,
  create: (connect: Connector) => Dispatcher,
  options: HotConnectorOptions,
): HotDispatcher<Dispatcher> {
  const events = new EventEmitter()
  const inner = createInnerDispatchers(hot, create, options, events)
  const ownMembers = Object.assign(events, {
    dispatch: (...call: never[]) => inner.current().dispatch(...call),
    close: (done?: Done) => settle(inner.closeAll(), done),
    destroy: (errorOrDone?: Done | Error | null, done?: Done) => {
      if (typeof errorOrDone === 'function') return settle(inner.destroyAll(null), errorOrDone)
      return settle(inner.destroyAll(errorOrDone ?? null), done)
    },
  })
  // Methods such as `request` and `compose` come from the current dispatcher, and call the `dispatch` of the proxy.
  const dispatcher = new Proxy(ownMembers, {
    get: (_, name): unknown => {
      const isOwnMember = name in ownMembers && name !== 'constructor'
      return Reflect.get(isOwnMember ? ownMembers : inner.current(), name)
    },
    has: (_, name) => name in ownMembers || name in inner.current(),
    getPrototypeOf: () => Reflect.getPrototypeOf(inner.current()),
  })
  const close = async (): Promise<void> => {
    // `closeAll` rejects if the application has destroyed the dispatcher already. This `close` then still succeeds.
    await inner.closeAll().catch(inner.waitForFormer)
  }
  return { dispatcher: dispatcher as unknown as Dispatcher, close, [Symbol.asyncDispose]: close }
}

/** The dispatchers behind the proxy. The current one gets all new requests, and the former ones finish theirs. */
interface InnerDispatchers<Dispatcher> {
  readonly current: () => Dispatcher
  readonly closeAll: () => Promise<void>
  readonly destroyAll: (error: Error | null) => Promise<void>
  readonly waitForFormer: () => Promise<unknown>
}

/** @param events - Gets the events of each inner dispatcher. */
function createInnerDispatchers<Dispatcher extends ClosableDispatcher>(
  hot: Dialer,
  create: (connect: Connector) => Dispatcher,
  options: HotConnectorOptions,
  events: EventEmitter,
): InnerDispatchers<Dispatcher> {
  /** The replaced dispatchers that still have requests, each with the promise of its end. */
  const formerDispatchers = new Map<Dispatcher, Promise<void>>()
  let isOpen = true
  const open = (): Dispatcher => {
    const replaceIfCurrent = (): void => {
      if (isOpen && newDispatcher === current) replace()
    }
    const connector = createConnector(hot, options, replaceIfCurrent)
    const newDispatcher = create(connector)
    if (newDispatcher instanceof EventEmitter)
      for (const event of EVENTS) newDispatcher.on(event, (...facts: unknown[]) => events.emit(event, ...facts))
    return newDispatcher
  }
  const replace = (): void => {
    const replaced = current
    current = open()
    const forgetReplaced = (): void => {
      formerDispatchers.delete(replaced)
    }
    // `close` rejects if the dispatcher was destroyed already. The dispatcher is removed from the map in both cases.
    formerDispatchers.set(replaced, replaced.close().then(forgetReplaced, forgetReplaced))
  }
  let current = open()

  return {
    current: () => current,
    closeAll: async () => {
      isOpen = false
      await Promise.all([current.close(), ...formerDispatchers.values()])
    },
    destroyAll: async (error) => {
      isOpen = false
      await Promise.all(
        [current, ...formerDispatchers.keys()].map(async (dispatcher) => {
          await dispatcher.destroy(error)
        }),
      )
    },
    waitForFormer: async () => await Promise.all(formerDispatchers.values()),
  }
}
