// A gRPC call with one request and one answer, on Connect's connection. Connect's own client makes each call a pair of
// streams, which costs more CPU time than etcd needs for the answer. A failure is a `ConnectError`, as with that client.

import type { ClientHttp2Stream, IncomingHttpHeaders } from 'node:http2'
import {
  create,
  type DescMessage,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { Code, ConnectError } from '@connectrpc/connect'
import { findTrailerError } from '@connectrpc/connect/protocol-grpc'
import { awaitUnlessAborted, joinSignals, onAbort } from '@leastwise/base'
import type { ClientSession } from '../connect/client-session.ts'

/** A message follows a byte that says whether it is compressed, and four bytes with its length. */
const PREFIX_BYTES = 5
/** The error code of HTTP/2 with which a client gives up a stream. */
const CANCEL = 8

interface CallLimits {
  readonly signal: AbortSignal
  readonly timeoutMs: number
  readonly headers: Readonly<Record<string, string>>
}

export type UnaryCall<Input extends DescMessage, Output extends DescMessage> = (
  request: MessageInitShape<Input>,
  limits: CallLimits,
) => Promise<MessageShape<Output>>

function withPrefix(message: Uint8Array): Buffer {
  const body = Buffer.concat([Buffer.alloc(PREFIX_BYTES), message])
  body.writeUInt32BE(message.length, 1)
  return body
}

/** Throws the status of a call that has failed. It is in the trailers, or in the headers if there is no message. */
function checkStatus(fields: IncomingHttpHeaders): void {
  const status = fields['grpc-status']
  if (status === '0') return
  if (status !== undefined) {
    const trailers = new Headers({
      'grpc-status': String(status),
      'grpc-message': String(fields['grpc-message'] ?? ''),
    })
    throw findTrailerError(trailers) ?? new ConnectError('the status is invalid', Code.Internal)
  }
  const httpStatus = fields[':status']
  if (httpStatus === undefined) throw new ConnectError('the stream has closed without an answer', Code.Canceled)
  throw new ConnectError(
    `HTTP ${String(httpStatus)} without a status of gRPC`,
    Number(httpStatus) === 404 ? Code.Unimplemented : Code.Unavailable,
  )
}

async function readAnswer(session: ClientSession, stream: ClientHttp2Stream, maxBytes: number): Promise<Buffer> {
  const fields: IncomingHttpHeaders = {}
  const chunks: Buffer[] = []
  let length = 0
  await new Promise<void>((resolve, reject) => {
    const noteFields = (more: IncomingHttpHeaders): void => void Object.assign(fields, more)
    stream.on('response', noteFields).on('trailers', noteFields).on('end', resolve).on('close', resolve)
    stream.on('error', (error: Error) => reject(ConnectError.from(error, Code.Unavailable)))
    stream.on('data', (chunk: Buffer) => {
      session.notifyResponseByteRead(stream)
      length += chunk.length
      if (length <= PREFIX_BYTES + maxBytes) chunks.push(chunk)
      else reject(new ConnectError('the answer is larger than the configured readMaxBytes', Code.ResourceExhausted))
    })
  })
  checkStatus(fields)
  const body = Buffer.concat(chunks)
  const isOneMessage = length >= PREFIX_BYTES && body[0] === 0 && body.readUInt32BE(1) === length - PREFIX_BYTES
  if (!isOneMessage) throw new ConnectError('the answer is not one whole message', Code.Internal)
  return body.subarray(PREFIX_BYTES)
}

/** Returns a function that calls this method, and takes no answer above `maxBytes`. */
export function unaryCall<Input extends DescMessage, Output extends DescMessage>(
  session: ClientSession,
  method: DescMethodUnary<Input, Output>,
  maxBytes: number,
): UnaryCall<Input, Output> {
  const path = `/${method.parent.typeName}/${method.name}`
  const exchange = async (body: Buffer, { signal, timeoutMs, headers }: CallLimits): Promise<Buffer> => {
    const grpcHeaders = {
      'content-type': 'application/grpc',
      te: 'trailers',
      'grpc-timeout': `${Math.ceil(timeoutMs)}m`,
    }
    const stream = await session.request('POST', path, { ...grpcHeaders, ...headers }, {})
    const cancel = (): void => stream.close(CANCEL)
    const answer = readAnswer(session, stream, maxBytes)
    // A write whose caller has given up during the handshake must not be sent.
    if (signal.aborted) cancel()
    else stream.end(body)
    using _cancelling = onAbort(signal, cancel)
    return await answer.catch((error: unknown) => {
      cancel()
      throw error
    })
  }
  return async (request, limits) => {
    const body = withPrefix(toBinary(method.input, create(method.input, request)))
    using call = joinSignals(limits.signal)
    const timer = setTimeout(
      () => call.abort(new ConnectError('the call has timed out', Code.DeadlineExceeded)),
      limits.timeoutMs,
    )
    try {
      const { signal } = call
      return fromBinary(method.output, await awaitUnlessAborted(exchange(body, { ...limits, signal }), signal))
    } finally {
      clearTimeout(timer)
    }
  }
}
