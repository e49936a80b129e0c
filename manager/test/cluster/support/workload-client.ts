import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { Client, credentials, Metadata } from '@grpc/grpc-js'
import { onTestFinished } from 'vitest'

/** Returns a field of a protobuf message, by the field numbers that lead to it. */
export function fieldOf(message: Uint8Array, ...[wanted, ...inner]: readonly number[]): Buffer {
  if (wanted === undefined) return Buffer.from(message)
  for (const reader = new BinaryReader(message); ;) {
    const [[number], value] = [reader.tag(), reader.bytes()]
    if (number === wanted) return fieldOf(value, ...inner)
  }
}

type Field = readonly [number, string]

const encode = (fields: readonly Field[]): Buffer =>
  Buffer.concat(fields.map(([at, text]) => new BinaryWriter().tag(at, WireType.LengthDelimited).string(text).finish()))

/** A client of the SPIFFE Workload API, made of `@grpc/grpc-js`. */
export function connectWorkload(url: string, headers: Record<string, string> = { 'workload.spiffe.io': 'true' }) {
  const client = new Client(url, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 })
  onTestFinished(() => client.close())
  const same = (bytes: Buffer): Buffer => bytes
  /** Starts a call, and returns a function that waits for its next message. */
  const open = (method: string, request: Buffer = Buffer.alloc(0)): (() => Promise<Buffer>) => {
    const metadata = Metadata.fromHttp2Headers(headers)
    const call = client.makeServerStreamRequest(`/SpiffeWorkloadAPI/${method}`, same, same, request, metadata)
    const messages = call.on('error', () => undefined)[Symbol.asyncIterator]()
    onTestFinished(() => call.cancel())
    return async () => (await messages.next()).value as Buffer
  }
  const call = async (method: string, ...fields: readonly Field[]) => await open(method, encode(fields))()
  return {
    open,
    call,
    jwt: async (audience: string) => String(fieldOf(await call('FetchJWTSVID', [1, audience]), 1, 2)),
    validate: async (audience: string, jwt: string) => await call('ValidateJWTSVID', [1, audience], [2, jwt]),
  }
}
