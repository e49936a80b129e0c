// Calls the plug-in of a key management service (KMS) over gRPC on a Unix socket.
//
// Connect is the library for gRPC. Only this file needs it, so `kms-v2.ts` loads this file at its first call.

import { connect } from 'node:net'
import { type Client, ConnectError, createClient } from '@connectrpc/connect'
import { createAsyncIterable, type UniversalClientFn } from '@connectrpc/connect/protocol'
import { createTransport } from '@connectrpc/connect/protocol-grpc'
import { createNodeHttpClient } from '@connectrpc/connect-node'
import { joinSignals } from '@leastwise/base'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { Clock } from '@leastwise/raftlog/ports.ts'
import { ClientSession } from '../../connect/client-session.ts'
import { KeyManagementService } from '../gen/v2/kms_pb.ts'

/** The answer of a KMS plug-in: the response message, or the gRPC status code if the plug-in refused the call. */
export type KmsAnswer<Message> = Message | number

/** Makes one call to a KMS plug-in. Rejects with `KEEPER_UNREACHABLE` or `KEEPER_ANSWER_INVALID`. */
export type KmsCall = <Message extends object>(
  ask: (kms: Client<typeof KeyManagementService>) => Promise<Message>,
) => Promise<KmsAnswer<Message>>

/** The address of a plug-in, and the time limit of each call. */
export interface KmsClientOptions {
  readonly socketPath: string
  readonly timeoutMs: number
  readonly clock: Clock
  readonly signal: AbortSignal
}

// The largest answer that fits into a key ring has less than half of this size.
const MAX_ANSWER_BYTES = 16 * 1024
const MAX_HEADER_BYTES = 16 * 1024
const BASE_URL = 'http://localhost'
const STATUS = /^(?:0|[1-9]\d?)$/

const unreachable = (what: string, cause?: unknown): RaftLogError =>
  new RaftLogError('KEEPER_UNREACHABLE', `key service ${what}; check that it runs and listens at this socket`, {
    cause,
  })

const invalid = (what: string, cause?: unknown): RaftLogError =>
  new RaftLogError('KEEPER_ANSWER_INVALID', `key service ${what}; check what listens at this socket`, { cause })

function connectionError(error: unknown): RaftLogError {
  if (error instanceof RaftLogError) return error
  const cause = ConnectError.from(error).cause as NodeJS.ErrnoException | undefined
  return cause?.code === 'ERR_HTTP2_ERROR' || cause?.code === 'ERR_HTTP2_SESSION_ERROR'
    ? invalid('does not speak its protocol', cause)
    : unreachable('cannot be reached', cause)
}

class KmsSession extends ClientSession {
  override async request(
    ...[method, path, headers, options]: Parameters<ClientSession['request']>
  ): ReturnType<ClientSession['request']> {
    const stream = await super.request(method, path, { ...headers, ':authority': 'localhost' }, options)
    // Report a stream that closes without an error or an answer. Otherwise Connect would wait forever.
    const fail = (): boolean => stream.emit('error', new Error('the stream closed before the answer'))
    return stream.once('close', fail).once('response', () => stream.off('close', fail))
  }
}

/**
 * Wraps an HTTP client so that it reads each answer completely, and passes the gRPC status to `onStatus`. Connect uses
 * the same codes for a broken connection, a malformed answer and a refusal. The key wrapper must distinguish these
 * cases.
 */
const observed =
  (send: UniversalClientFn, timeoutMs: number, onStatus: (status: number) => void): UniversalClientFn =>
  async (request) => {
    // The injected clock enforces the deadline. So Connect gets no timeout, and the header is set here. Its unit `m`
    // means milliseconds.
    request.header.set('grpc-timeout', `${timeoutMs}m`)
    request.header.set('content-type', 'application/grpc')
    try {
      const response = await send(request)
      const { header, trailer } = response
      const parts: Uint8Array[] = []
      let size = 0
      for await (const part of response.body) {
        parts.push(part)
        size += part.length
        if (size > MAX_ANSWER_BYTES) throw invalid(`answered with more than ${MAX_ANSWER_BYTES} bytes`)
      }
      if (response.status !== 200 || header.get('content-type')?.startsWith('application/grpc') !== true)
        throw invalid('does not answer in gRPC')
      const status = trailer.get('grpc-status') ?? header.get('grpc-status')
      if (status === null && [...trailer].length === 0) throw unreachable('broke off its answer')
      if (!STATUS.test(status ?? '')) throw invalid('answered without a status')
      onStatus(Number(status))
      return { ...response, body: createAsyncIterable(parts) }
    } catch (error) {
      throw connectionError(error)
    }
  }

/**
 * Opens one connection over a Unix socket, lets `use` make calls on it, and closes it. The limit `timeoutMs` applies to
 * each call separately. For the first call, it includes the time to connect.
 */
export async function withKmsClient<T>(options: KmsClientOptions, use: (call: KmsCall) => Promise<T>): Promise<T> {
  const { socketPath, timeoutMs, clock, signal } = options
  signal.throwIfAborted()
  const session = new KmsSession(BASE_URL, undefined, {
    createConnection: () => connect({ path: socketPath }),
    settings: { enablePush: false, maxHeaderListSize: MAX_HEADER_BYTES },
  })
  const send = createNodeHttpClient({ httpVersion: '2', sessionProvider: () => session })
  using done = joinSignals(signal)

  const call: KmsCall = async (ask) => {
    /** The gRPC status of the answer. It stays 0, which means OK, unless the plug-in refuses the call. */
    let status = 0
    const transport = createTransport({
      httpClient: observed(send, timeoutMs, (answered) => (status = answered)),
      baseUrl: BASE_URL,
      useBinaryFormat: true,
      interceptors: [],
      acceptCompression: [],
      sendCompression: null,
      compressMinBytes: 0,
      readMaxBytes: MAX_ANSWER_BYTES,
      writeMaxBytes: MAX_ANSWER_BYTES,
    })
    const answered = ask(createClient(KeyManagementService, transport)).catch((error: unknown) => {
      if (status !== 0) return status
      // Connect's error may quote the plug-in, so it is not passed on.
      const { cause } = ConnectError.from(error)
      throw cause instanceof RaftLogError ? cause : invalid('did not answer with one message of the API')
    })
    const late = clock.sleep(timeoutMs, { signal: done.signal }).then(() => {
      throw unreachable(`did not answer within ${timeoutMs} ms`)
    })
    return await Promise.race([answered, late])
  }

  try {
    return await use(call)
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    done.abort()
    session.abort(new Error('the calls are done'))
  }
}
