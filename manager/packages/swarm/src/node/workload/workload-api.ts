import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'
import type { Duplex } from 'node:stream'
import { Code, ConnectError } from '@connectrpc/connect'
import { equalBytes, errorCodeOf, u32 } from '@leastwise/base'
import { GRPC_PREFIX_BYTES, MemoryReservation, readMessageLength, readRequestMessage } from '../grpc/request-body.ts'
import { UnreadAnswerTerminator, writeChunk } from '../grpc/write-answer.ts'
import type { CallStream } from '../http2/call-stream.ts'
import { Http2ServerConnection } from '../http2/connection.ts'
import { WORKLOAD_METHODS } from './workload-methods.ts'
import type { WorkloadSource } from './workload-source.ts'

// Limit: open calls on one connection to the Workload API. Beyond it: further calls wait.
const MAX_CALLS = 32
// Limit: a request to the Workload API. Beyond it: the call is refused.
const MAX_REQUEST_BYTES = 16 * 1024
const MAX_HEADER_BYTES = 8 * 1024
const REQUEST_TIMEOUT_MS = 10_000

async function readRequest(call: CallStream): Promise<Uint8Array> {
  const reservation = new MemoryReservation({
    hold: (size) => size <= MAX_REQUEST_BYTES,
    release: () => undefined,
    requestMs: REQUEST_TIMEOUT_MS,
  })
  const { bytes, refusal } = await readRequestMessage(call, reservation)
  if (refusal !== null) throw refusal
  if (bytes[0] !== 0 || bytes.length !== GRPC_PREFIX_BYTES + readMessageLength(bytes))
    throw new ConnectError('the request is incomplete or compressed', Code.InvalidArgument)
  return bytes.subarray(GRPC_PREFIX_BYTES)
}

/** Sends the messages of a call. A caller that reads slowly gets only the newest message. */
async function answerCall(call: CallStream, headers: IncomingHttpHeaders, source: WorkloadSource): Promise<void> {
  // The standard requires this header, because a program that is tricked into a request does not send it.
  if (headers['workload.spiffe.io'] !== 'true')
    throw new ConnectError('the header workload.spiffe.io is missing', Code.InvalidArgument)
  const method = WORKLOAD_METHODS.get(headers[':path'] ?? '')
  if (method === undefined) throw new ConnectError('the Workload API has no such call', Code.Unimplemented)
  const request = await readRequest(call)
  let wake = (): void => undefined
  using _changes = source.onChange(() => wake())
  call.whenOver(() => wake())
  for (let last: Uint8Array = new Uint8Array(); !call.isOver;) {
    const changed = new Promise<void>((resolve) => {
      wake = resolve
    })
    const message = await method.answer(source, request)
    const framed = Buffer.concat([Uint8Array.of(0), u32(message.length), message])
    if (!equalBytes(framed, last)) await writeChunk(call, framed, new UnreadAnswerTerminator(call))
    if (!method.isStream) return
    last = framed
    await changed
  }
}

/** Only the code of a source's error is sent, because its message could quote a key. */
function toStatus(error: unknown): OutgoingHttpHeaders {
  const reason = errorCodeOf(error) ?? 'INTERNAL'
  const { code, rawMessage } =
    error instanceof ConnectError
      ? error
      : new ConnectError(reason, reason === 'IDENTITY_NOT_GRANTED' ? Code.PermissionDenied : Code.Unavailable)
  return { 'grpc-status': String(code), 'grpc-message': encodeURIComponent(rawMessage) }
}

/**
 * Serves the SPIFFE Workload API on one connection, until the connection closes. The caller is not attested and gets
 * the private key. So accept connections only on a Unix socket that other programs cannot open.
 */
export function serveWorkloadApi(connection: Duplex, source: WorkloadSource): void {
  new Http2ServerConnection(connection, {
    maxStreams: MAX_CALLS,
    maxHeaderBytes: MAX_HEADER_BYTES,
    roomBytes: MAX_REQUEST_BYTES,
    now: source.now,
    onCall: (call, headers) => {
      call.respond({ ':status': 200, 'content-type': 'application/grpc' })
      answerCall(call, headers, source).then(
        () => call.end(() => ({ 'grpc-status': '0' })),
        (error: unknown) => call.end(() => toStatus(error)),
      )
    },
    onProgress: () => undefined,
    onEnd: () => undefined,
  })
}
