import type { SecureClientSessionOptions } from 'node:http2'
import { isIP, connect as openTcp, type Socket } from 'node:net'
import { connect as openTls } from 'node:tls'
import { type Client, createClient } from '@connectrpc/connect'
import { createGrpcTransport } from '@connectrpc/connect-node'
import { ClientSession } from '../connect/client-session.ts'
import { EtcdLogError } from './errors.ts'
import { KV, Lease, Watch } from './gen/etcdserverpb/rpc_pb.ts'

/** The bytes that etcd may send ahead. The default of 64 KiB allows only 640 KB a second at a round trip of 100 ms. */
const WINDOW_BYTES = 16 * 1024 * 1024

class EtcdSession extends ClientSession {
  protected override readonly windowBytes = WINDOW_BYTES
}

/** Allows addresses that begin with `http:`. */
export const allowClearText: unique symbol = Symbol.for('leastwise.allowClearText')

/** Options of `etcdClient`. */
export interface EtcdClientOptions {
  /** The addresses of etcd's members, as `https://host:port`. They are tried in this order. */
  readonly endpoints: readonly string[]
  /** The certificates and the key for TLS, as PEM. */
  readonly tls?: {
    /** The root certificates that verify etcd's members. */
    readonly trustBundle: string
    /** The client's certificate, followed by its intermediate certificates. */
    readonly certificateChain: string
    readonly privateKey: string
    /** The name that the members' certificates must have. The default is the host of each address. */
    readonly serverName?: string
  }
  /** The time limit of one call to one member. The default is 2 seconds. */
  readonly callTimeoutMs?: number
  /**
   * **Warning**: without TLS, an attacker on the network can block the managers' writes, and choose which old state
   * they read.
   */
  readonly [allowClearText]?: true
}

/** One member of etcd; connected to at the first call. */
export interface Endpoint extends Disposable {
  readonly kv: Client<typeof KV>
  readonly watch: Client<typeof Watch>
  readonly lease: Client<typeof Lease>
}

/** Largest answer: some of the largest frames, or four chunks of a snapshot. */
// Limit: answer of etcd. Beyond it: the call fails.
const MAX_ANSWER_BYTES: number = 16 * 1024 * 1024
/** Time for one call, or to connect, unless something else is asked for. */
// Limit: call to one member of etcd. Allowed: `CALL_TIMEOUT_MS`, or `callTimeoutMs`.
// Beyond it: the next member is asked.
export const CALL_TIMEOUT_MS = 2000
// etcd cuts off clients that ask more often than every 5 s whether it is there.
const PINGS = {
  pingIntervalMs: 6000,
  pingTimeoutMs: 3000,
  // A connection that is closed for being idle while it is asked whether it is there would hang the process in this version of connect-node.
  idleConnectionTimeoutMs: Number.POSITIVE_INFINITY,
}

function checkedUrl(text: string, options: EtcdClientOptions): string {
  let url: URL
  try {
    url = new URL(text)
  } catch {
    throw new TypeError('an endpoint must be an address like https://host:2379')
  }
  if (url.protocol !== 'https:' && !(url.protocol === 'http:' && options[allowClearText] === true)) {
    throw new TypeError('an endpoint must begin with https')
  }
  if (url.protocol === 'https:' && options.tls === undefined) throw new TypeError('tls must be given')
  return url.origin
}

/**
 * Makes connections that have to be ready for use in time. Nothing else ends a handshake with a member that took the connection and
 * hangs: Node waits for it for ever, and closing the session that waits leaves the socket open.
 */
const connectWithin =
  (limitMs: number, tls: SecureClientSessionOptions): NonNullable<SecureClientSessionOptions['createConnection']> =>
  ({ protocol, hostname, port }) => {
    const isTls = protocol === 'https:'
    const host = hostname.replace(/^\[(.*)\]$/, '$1')
    // A name may have addresses of both families of which one leads nowhere. Node's own 250 ms for each give up a member that is further away.
    const autoSelectFamilyAttemptTimeout = Math.max(10, Math.floor(limitMs / 3))
    const at = { host, port: Number(port === '' ? (isTls ? 443 : 80) : port), autoSelectFamilyAttemptTimeout }
    const name = isIP(host) === 0 ? { servername: host } : {}
    const socket: Socket = isTls ? openTls({ ...name, ...tls, ...at }) : openTcp(at)
    const late = setTimeout(() => {
      socket.destroy(Object.assign(new Error('no connection in time'), { code: 'ETIMEDOUT' }))
    }, limitMs)
    const settled = (): void => {
      clearTimeout(late)
    }
    return socket.once(isTls ? 'secureConnect' : 'connect', settled).once('close', settled)
  }

function session({ tls, callTimeoutMs }: EtcdClientOptions, https: boolean): SecureClientSessionOptions {
  const limitMs = callTimeoutMs ?? CALL_TIMEOUT_MS
  const secured = https && tls !== undefined ? secure(tls) : {}
  const settings = { initialWindowSize: WINDOW_BYTES }
  return { ...secured, settings, createConnection: connectWithin(limitMs, secured) }
}

function secure(tls: NonNullable<EtcdClientOptions['tls']>): SecureClientSessionOptions {
  const { trustBundle, certificateChain, privateKey, serverName } = tls
  return {
    ca: trustBundle,
    cert: certificateChain,
    key: privateKey,
    minVersion: 'TLSv1.2',
    // Said here, since NODE_TLS_REJECT_UNAUTHORIZED=0 in the environment would make another default.
    rejectUnauthorized: true,
    ALPNProtocols: ['h2'],
    ...(serverName === undefined ? {} : { servername: serverName }),
  }
}

/**
 * @throws TypeError if an address is none, or if it is not protected.
 */
export function openEndpoints(options: EtcdClientOptions): readonly Endpoint[] {
  if (options.endpoints.length === 0) throw new TypeError('endpoints must name at least one member of etcd')
  return options.endpoints.map((text) => {
    const baseUrl = checkedUrl(text, options)
    const sessionManager = new EtcdSession(baseUrl, PINGS, session(options, baseUrl.startsWith('https:')))
    const transport = createGrpcTransport({
      baseUrl,
      sessionManager,
      acceptCompression: [],
      readMaxBytes: MAX_ANSWER_BYTES,
    })
    return {
      kv: createClient(KV, transport),
      watch: createClient(Watch, transport),
      lease: createClient(Lease, transport),
      [Symbol.dispose]: () => {
        sessionManager.abort(new EtcdLogError('ETCD_UNREACHABLE', 'this manager closed the connection'))
      },
    }
  })
}
