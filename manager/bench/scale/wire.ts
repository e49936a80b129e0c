import { type ClientHttp2Session, connect } from 'node:http2'
import { connect as connectTls, type SecureContext } from 'node:tls'
import { openTunnel } from '@leastwise/swarm/node/internal'

/** The fields of a message that have bytes or text, by number; of a repeated one the last. */
type Fields = ReadonlyMap<number, Buffer>

const varint = (value: number): readonly number[] =>
  value < 128 ? [value] : [(value & 127) | 128, ...varint(Math.floor(value / 128))]

/** One field of a message, as bytes or text. */
export const field = (number: number, value: Uint8Array | string): Buffer => {
  const bytes = Buffer.from(value as string)
  return Buffer.concat([Buffer.from([...varint(number * 8 + 2), ...varint(bytes.length)]), bytes])
}

function varintAt(message: Buffer, from: number): readonly [value: number, end: number] {
  let value = 0
  let at = from
  for (let scale = 1; ; scale *= 128) {
    const byte = message[at++]!
    value += (byte & 127) * scale
    if (byte < 128) return [value, at]
  }
}

export function fieldsOf(message: Buffer): Fields {
  const fields = new Map<number, Buffer>()
  for (let at = 0; at < message.length;) {
    const [key, begin] = varintAt(message, at)
    const [value, end] = varintAt(message, begin)
    at = key % 8 === 2 ? end + value : end
    fields.set(Math.floor(key / 8), message.subarray(key % 8 === 2 ? end : begin, at))
  }
  return fields
}

/** A field that has a number; 0 when it is not there. */
export const numberIn = (fields: Fields, number: number): number => {
  const bytes = fields.get(number)
  return bytes === undefined ? 0 : varintAt(bytes, 0)[0]
}

/** One connection, not checked: what it costs the manager is measured, and not what a node does. */
export function dial(address: string, secureContext: SecureContext): ClientHttp2Session {
  const [host = '', port] = address.split(':')
  const way = address.includes('://') ? { socket: openTunnel(address, 'nodes') } : { host, port: Number(port) }
  const session = connect('https://swarm-manager', {
    createConnection: () => connectTls({ ...way, secureContext, ALPNProtocols: ['h2'], rejectUnauthorized: false }),
  })
  return session.on('error', () => undefined)
}

/** What became of a call. */
interface CallEnd {
  /** The gRPC status; null without one. */
  readonly status: string | null
  /** The last message. */
  readonly message: Buffer
  /** Why there is no status, as far as the connection knows. */
  readonly error: Error | null
}

/** Makes a call and says how it ended; `onMessage` sees each message of the answer as it comes. */
export async function call(
  session: ClientHttp2Session,
  path: string,
  body: Uint8Array,
  onMessage: (message: Buffer) => void = () => undefined,
): Promise<CallEnd> {
  // A server that goes away takes no more.
  if (session.closed || session.destroyed)
    return { status: null, message: Buffer.alloc(0), error: new Error('the connection was closed before the call') }
  const head = Buffer.alloc(5)
  head.writeUInt32BE(body.length, 1)
  return await new Promise((resolve) => {
    const stream = session.request({
      ...{ ':method': 'POST', ':path': `/${path}`, 'content-type': 'application/grpc', te: 'trailers' },
    })
    let status: string | null = null
    let failure: Error | null = null
    let message: Buffer = Buffer.alloc(0)
    let rest: Buffer = Buffer.alloc(0)
    const heard = (headers: object): void => {
      if ('grpc-status' in headers) status = String(headers['grpc-status'])
    }
    stream
      .on('response', heard)
      .on('trailers', heard)
      .on('error', (error: Error) => {
        failure = error
      })
      .on('data', (chunk: Buffer) => {
        rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
        while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
          const end = 5 + rest.readUInt32BE(1)
          message = rest.subarray(5, end)
          rest = rest.subarray(end)
          onMessage(message)
        }
      })
      .once('close', () => {
        resolve({ status, message, error: failure })
      })
      .end(Buffer.concat([head, body]))
  })
}
