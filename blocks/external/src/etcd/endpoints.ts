import type { SecureClientSessionOptions } from 'node:http2'
import { isIP, connect as openTcp, type Socket } from 'node:net'
import { connect as openTls } from 'node:tls'
import { type Client, createClient } from '@connectrpc/connect'
import { createGrpcTransport } from '@connectrpc/connect-node'
import { readKey } from '@leastwise/identity/node/given-key.ts'
import { pemForTls } from '@leastwise/mtls/tls/options/given-identity.ts'
import { hiddenKey } from '@leastwise/mtls/tls/options/hidden-key.ts'
import { ClientSession } from '../connect/client-session.ts'
import { connectionOf } from '../connect/private-fields.ts'
import type { EtcdClientOptions } from './client-options.ts'
import { EtcdLogError } from './errors.ts'
import { KV, Lease, Watch } from './gen/etcdserverpb/rpc_pb.ts'
import { type UnaryCall, unaryCall } from './unary-call.ts'

/** The bytes that etcd may send ahead. The default of 64 KiB allows only 640 KB a second at a round trip of 100 ms. */
const WINDOW_BYTES = 16 * 1024 * 1024

class EtcdSession extends ClientSession {
  protected override readonly windowBytes = WINDOW_BYTES
}

/** One member of etcd; connected to at the first call. */
export interface Endpoint extends Disposable {
  readonly kv: {
    readonly [Name in 'compact' | 'range' | 'txn']: UnaryCall<
      (typeof KV.method)[Name]['input'],
      (typeof KV.method)[Name]['output']
    >
  }
  readonly watch: Client<typeof Watch>
  readonly lease: Client<typeof Lease>
  /** Gives the next call a new connection. Calls that are under way end on the present one. */
  readonly reconnect: () => void
}

/** Largest answer: some of the largest frames or records, or four chunks of a snapshot. */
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

/** A key that cannot be read stays as it is. TLS then refuses it, and the first call throws `ETCD_UNTRUSTED`. */
function keyForTls(privateKey: string): string | Buffer {
  try {
    return hiddenKey(readKey(privateKey).export({ format: 'pem', type: 'pkcs8' }))
  } catch {
    return privateKey
  }
}

function secure(tls: NonNullable<EtcdClientOptions['tls']>): SecureClientSessionOptions {
  const { trustBundle, certificateChain, privateKey, serverName } = tls
  return {
    ca: pemForTls(trustBundle),
    cert: pemForTls(certificateChain),
    key: keyForTls(privateKey),
    // As in etcd's own clients, a trusted intermediate ends a chain. Its root would also admit each sibling.
    allowPartialTrustChain: true,
    minVersion: 'TLSv1.2',
    // Said here, since NODE_TLS_REJECT_UNAUTHORIZED=0 in the environment would make another default.
    rejectUnauthorized: true,
    ALPNProtocols: ['h2'],
    ...(serverName === undefined ? {} : { servername: serverName }),
  }
}

/** `options` must be a result of `readClientOptions`. */
export function openEndpoints(options: EtcdClientOptions): readonly Endpoint[] {
  return options.endpoints.map((baseUrl) => {
    const sessionManager = new EtcdSession(baseUrl, PINGS, session(options, baseUrl.startsWith('https:')))
    const transport = createGrpcTransport({
      baseUrl,
      sessionManager,
      acceptCompression: [],
      readMaxBytes: MAX_ANSWER_BYTES,
    })
    return {
      kv: {
        range: unaryCall(sessionManager, KV.method.range, MAX_ANSWER_BYTES),
        txn: unaryCall(sessionManager, KV.method.txn, MAX_ANSWER_BYTES),
        compact: unaryCall(sessionManager, KV.method.compact, MAX_ANSWER_BYTES),
      },
      watch: createClient(Watch, transport),
      lease: createClient(Lease, transport),
      reconnect: () => connectionOf(sessionManager)?.close(),
      [Symbol.dispose]: () => {
        sessionManager.abort(new EtcdLogError('ETCD_UNREACHABLE', 'this process closed the connection'))
      },
    }
  })
}
