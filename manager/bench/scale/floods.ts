import { once } from 'node:events'
import { connect } from 'node:tls'
import { QUICK, summarize } from '@leastwise/bench/harness'
import { cpuMs } from '@leastwise/bench/process-use'
import { type Area, valueRow } from '@leastwise/bench/row'
import { createPemIdentity, type ForkedServer, forkServer } from './fork-server.ts'

const ROUNDS = 7
const QUICK_ROUNDS = 3
const CONNECTIONS_PER_ROUND = 4
/** The limits of a connection allow this many resets. */
const ITEMS_PER_CONNECTION = 960

// The numbers of RFC 9113.
const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const
const FLAG = { ack: 1, endStream: 1, endHeaders: 4 } as const
const FRAME_HEADER_BYTES = 9

function frame(type: number, flags: number, stream: number, payload: Uint8Array = new Uint8Array()): Buffer {
  const header = Buffer.alloc(FRAME_HEADER_BYTES)
  header.writeUIntBE(payload.length, 0, 3)
  header.set([type, flags], 3)
  header.writeUInt32BE(stream, 5)
  return Buffer.concat([header, payload])
}

/** A header field that HPACK adds to its table, so that one byte repeats it. */
const indexedField = (name: string, value: string): Buffer =>
  Buffer.concat([Buffer.of(0x40, name.length), Buffer.from(name), Buffer.of(value.length), Buffer.from(value)])

const POST_WITH_HTTPS = Buffer.of(0x83, 0x87)
const FIRST_HEADERS = Buffer.concat([
  POST_WITH_HTTPS,
  indexedField(':path', '/docker.swarmkit.v1.CA/GetRootCACertificate'),
  indexedField(':authority', 'manager'),
  indexedField('content-type', 'application/grpc'),
])
const SAME_HEADERS = Buffer.concat([POST_WITH_HTTPS, Buffer.of(0xc0, 0xbf, 0xbe)])

const open = (stream: number, headers = SAME_HEADERS): Buffer => frame(TYPE.headers, FLAG.endHeaders, stream, headers)
const call = (stream: number, headers?: Buffer<ArrayBuffer>): Buffer =>
  Buffer.concat([open(stream, headers), frame(TYPE.data, FLAG.endStream, stream, Buffer.alloc(5))])
const PING = frame(TYPE.ping, 0, 0, Buffer.alloc(8))

const GREETING = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  frame(TYPE.settings, 0, 0),
  frame(TYPE.windowUpdate, 0, 0, Buffer.of(0x40, 0, 0, 0)),
  call(1, FIRST_HEADERS),
])

interface Flood {
  /** How many items are sent at once. A client without a certificate may have 8 open calls. */
  readonly burst: number
  readonly itemOf: (stream: number) => Buffer
  readonly isUnanswered?: true
}

const FLOODS: Readonly<Record<string, Flood>> = {
  'calls without a message': {
    burst: 8,
    itemOf: (stream) => frame(TYPE.headers, FLAG.endHeaders | FLAG.endStream, stream, SAME_HEADERS),
  },
  'valid calls': { burst: 8, itemOf: call },
  'calls above the limit': { burst: 60, itemOf: call },
  'calls that are reset': {
    burst: 60,
    itemOf: (stream) => Buffer.concat([open(stream), frame(TYPE.reset, 0, stream, Buffer.of(0, 0, 0, 8))]),
    isUnanswered: true,
  },
  pings: { burst: 60, itemOf: () => PING },
}

/** Sends a flood over one connection without a certificate, and returns the number of its bytes. */
async function sendFlood(port: number, { burst, itemOf, isUnanswered }: Flood): Promise<number> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ALPNProtocols: ['h2'] }).setNoDelay()
  let unread = Buffer.alloc(0)
  let missingAnswers = 0
  socket.on('data', (chunk: Buffer) => {
    unread = Buffer.concat([unread, chunk])
    while (unread.length >= FRAME_HEADER_BYTES && unread.length >= FRAME_HEADER_BYTES + unread.readUIntBE(0, 3)) {
      const [type, flags = 0] = unread.subarray(3, 5)
      const isLast = type === TYPE.headers && (flags & FLAG.endStream) !== 0
      const isRefusal = type === TYPE.reset && unread.readUInt32BE(FRAME_HEADER_BYTES) !== 0
      if (isLast || isRefusal || type === TYPE.ping) missingAnswers -= 1
      if (type === TYPE.settings && flags === 0) socket.write(frame(TYPE.settings, FLAG.ack, 0))
      unread = unread.subarray(FRAME_HEADER_BYTES + unread.readUIntBE(0, 3))
    }
    if (missingAnswers <= 0) socket.emit('answered')
  })
  socket.once('end', () => socket.destroy(new Error('the server has closed the connection')))
  const exchange = async (frames: readonly Buffer[], answers: number): Promise<void> => {
    missingAnswers = answers
    socket.write(Buffer.concat(frames))
    await once(socket, 'answered')
  }
  await exchange([GREETING], 1)
  for (let sent = 0; sent < ITEMS_PER_CONNECTION; sent += burst) {
    const items = Array.from({ length: burst }, (_, at) => itemOf(3 + 2 * (sent + at)))
    if (isUnanswered === true) await exchange([...items, PING], 1)
    else await exchange(items, burst)
  }
  const { bytesWritten } = socket
  socket.destroy()
  return bytesWritten
}

/** Returns the kilobytes of frames that cost the server one second of CPU time. */
async function kilobytesPerCpuSecond({ child, port }: ForkedServer, flood: Flood): Promise<number> {
  const before = cpuMs(child.pid!) ?? Number.NaN
  let bytes = 0
  for (let count = 0; count < CONNECTIONS_PER_ROUND; count += 1) bytes += await sendFlood(port, flood)
  return bytes / ((cpuMs(child.pid!) ?? Number.NaN) - before)
}

/** How much an unauthenticated client must send to keep one core busy, with our HTTP/2 server and with `node:http2`. */
export const floods: Area = async function* (effort) {
  const identity = await createPemIdentity()
  const ourServer = await forkServer('flood-server.js', 'tls', identity)
  const nodeServer = await forkServer('flood-server.js', 'http2', identity)
  try {
    for (const [name, flood] of Object.entries(FLOODS)) {
      const ourRates: number[] = []
      const nodeRates: number[] = []
      for (let round = 0; round < (effort === QUICK ? QUICK_ROUNDS : ROUNDS); round += 1) {
        ourRates.push(await kilobytesPerCpuSecond(ourServer, flood))
        nodeRates.push(await kilobytesPerCpuSecond(nodeServer, flood))
      }
      const ourRate = summarize(ourRates).median
      const nodeRate = summarize(nodeRates).median
      const job = `${name}: a core is busy at ${ourRate.toFixed(0)} kB/s`
      yield valueRow(job, `node:http2, ${nodeRate.toFixed(0)} kB/s`, nodeRate / ourRate, 'of it')
    }
  } finally {
    ourServer.child.kill()
    nodeServer.child.kill()
  }
}
