import type { SeededRandom } from './seeded-random.ts'

/** With what a client of HTTP/2 begins. */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1')

/** Numbers from 0 to below `end`, by the seed. */
const drawFrom =
  (random: Pick<SeededRandom, 'bytes'>) =>
  (end: number): number => {
    const [high = 0, low = 0] = random.bytes(2)
    return ((high << 8) | low) % end
  }

/** One frame of HTTP/2 (RFC 9113 section 4.1); `length` is what its head says. */
export function frame(
  type: number,
  flags: number,
  stream: number,
  payload: Uint8Array = new Uint8Array(),
  length = payload.length,
): Buffer {
  const head = Buffer.alloc(9)
  head.writeUIntBE(length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, payload])
}

/** A text without compression (RFC 7541 section 5.2). */
function literal(text: string): Buffer {
  const length = [Math.min(text.length, 127)]
  if (text.length >= 127) {
    let left = text.length - 127
    for (; left >= 128; left >>>= 7) length.push((left & 127) | 128)
    length.push(left)
  }
  return Buffer.concat([Buffer.from(length), Buffer.from(text, 'latin1')])
}

/** A header block without compression (RFC 7541 section 6.2.2). */
export const block = (headers: readonly (readonly [string, string])[]): Buffer =>
  Buffer.concat(headers.flatMap(([name, value]) => [Buffer.from([0]), literal(name), literal(value)]))

const METHODS = ['POST', 'GET', 'HEAD', 'CONNECT', '', 'P\0ST']
const PATHS = [
  '/docker.swarmkit.v1.CA/GetRootCACertificate',
  '/docker.swarmkit.v1.NodeCA/IssueNodeCertificate',
  '/docker.swarmkit.v1.Dispatcher/Session',
  '/docker.swarmkit.v1.Dispatcher/Assignments',
  '/leastwise.v1.Evictions/Follow',
  '//',
  '*',
  '',
  'http://[',
  '/%00\xff',
]
const AUTHORITIES = ['localhost', '[::1]:1', '::1:2377', '[', '%', 'a b', 'x:99999999', '\xff', '']
const MORE: readonly (readonly [string, string])[] = [
  ['te', 'trailers'],
  ['grpc-timeout', '1n'],
  ['grpc-timeout', '99999999999H'],
  ['grpc-encoding', 'gzip'],
  ['expect', '100-continue'],
  ['expect', 'all'],
  ['connection', 'upgrade'],
  ['content-length', '-1'],
  ['content-length', '5'],
  ['Upper', 'x'],
  [':path', '/'],
  [':unknown', 'x'],
  ['cookie', 'a=b'],
  ['leastwise-trust-digest', 'x'],
]

/** What comes after the head of a request: right in its form, whatever it means. */
function afterHead(random: Pick<SeededRandom, 'bytes'>, stream: number): readonly Buffer[] {
  const draw = drawFrom(random)
  const message = Buffer.from([0, 0, 0, 0, draw(3), ...random.bytes(draw(4))])
  switch (draw(9)) {
    case 0:
      return []
    case 1:
      return [frame(0, 0, stream, message)]
    case 2:
      return [...message].map((byte, at) => frame(0, at === message.length - 1 ? 1 : 0, stream, Buffer.from([byte])))
    case 3:
      return [frame(0, 0, stream, message), frame(1, 5, stream, block([['x-trailer', 'y']]))]
    case 4:
      return [
        frame(
          1,
          5,
          stream,
          block([
            [':path', '/'],
            ['grpc-status', '0'],
          ]),
        ),
      ]
    case 5:
      return [frame(0, draw(2), stream, message), frame(3, 0, stream, Buffer.from([0, 0, 0, draw(14)]))]
    case 6:
      return [frame(8, 0, stream, Buffer.from([0, 0, draw(256), 1])), frame(0, 1, stream, new Uint8Array())]
    default:
      return [frame(0, 1, stream, message)]
  }
}

/** Between requests: pings and other settings. */
function aside(random: Pick<SeededRandom, 'bytes'>): readonly Buffer[] {
  const draw = drawFrom(random)
  switch (draw(12)) {
    case 0:
      return [frame(6, 0, 0, random.bytes(8))]
    case 1:
      // The first window of each stream: none at all, or one byte.
      return [frame(4, 0, 0, Buffer.from([0, 4, 0, 0, 0, draw(2)]))]
    case 2:
      return [frame(4, 0, 0, Buffer.from([0, 1, 0, 0, 0, 0]))]
    default:
      return []
  }
}

/**
 * What a careless or hostile client of HTTP/2 sends on one connection, by the seed. Most of them send frames that are right, so that the server reads on, with requests that are odd:
 * headers, paths, methods, trailers, resets and ends at any place. Some send frames that are wrong, half of one, or text that is no HTTP/2 at all.
 */
export function brokenConversation(random: Pick<SeededRandom, 'bytes'>): Buffer {
  const draw = drawFrom(random)
  const one = <T>(of: readonly T[]): T => of[draw(of.length)]!
  const isRight = draw(4) > 0
  const request = (stream: number): Buffer => {
    const headers = [
      [':method', draw(8) === 0 ? one(METHODS) : 'POST'],
      [':scheme', draw(16) === 0 ? one(['http', '', 'x y']) : 'https'],
      [':path', one(PATHS)],
      ...(draw(8) === 0 ? [] : [[':authority', one(AUTHORITIES)] as const]),
      ['content-type', draw(8) === 0 ? one(['', 'text/html', 'application/grpc+json']) : 'application/grpc'],
      ...Array.from({ length: Math.max(0, draw(6) - 3) }, () => one(MORE)),
    ] as const
    return frame(1, !isRight && draw(8) === 0 ? draw(256) : 4, stream, block(headers))
  }
  const wrong = (stream: number): Buffer =>
    frame(draw(12), draw(256), stream, random.bytes(draw(64)), draw(2) === 0 ? undefined : draw(65_536))
  const frames = Array.from({ length: 1 + draw(16) }, (_, at) => {
    const stream = !isRight && draw(4) === 0 ? draw(8) : 2 * at + 1
    if (!isRight && draw(3) === 0) return [wrong(stream)]
    return [...aside(random), request(stream), ...afterHead(random, stream)]
  }).flat()
  const preface = !isRight && draw(8) === 0 ? random.bytes(24) : PREFACE
  const farewell = draw(8) === 0 ? [frame(7, 0, 0, Buffer.from([0, 0, 0, draw(3), 0, 0, 0, draw(14)]))] : []
  const all = Buffer.concat([preface, frame(4, 0, 0, new Uint8Array()), ...frames, ...farewell])
  return draw(8) === 0 ? all.subarray(0, draw(all.length)) : all
}

const TARGETS = ['/', '//', '*', 'http://[', '//x:99999999', '/%ff', 'a:b', '/?%', '/\\', '']
const FIELDS = [
  'Host: [',
  'Host: ::1:2377',
  'Host:',
  'Expect: 100-continue',
  'Expect: all',
  'Connection: upgrade\r\nUpgrade: h2c',
  'Transfer-Encoding: chunked',
  'Transfer-Encoding: gzip',
  'Content-Length: 5',
  'Content-Length: -1',
  'Content-Length: 99999',
  'Trailer: x',
  ': x',
  'a b: c',
]
const BODIES = ['', 'hello', '{}', '5\r\nhello\r\n0\r\nx: y\r\n\r\n', 'zz\r\n']

/** The same of HTTP/1. */
export function brokenRequests(random: Pick<SeededRandom, 'bytes'>): Buffer {
  const draw = drawFrom(random)
  const one = (of: readonly string[]): string => of[draw(of.length)]!
  const all = Array.from({ length: 1 + draw(4) }, () => {
    const fields = ['Host: x', ...Array.from({ length: draw(4) }, () => one(FIELDS))].slice(draw(8) === 0 ? 1 : 0)
    const method = draw(2) === 0 ? 'POST' : one(['GET', 'HEAD', 'CONNECT', 'OPTIONS', 'PRI', 'P ST', ''])
    return `${method} ${one(TARGETS)} HTTP/${draw(8) === 0 ? '9' : '1.1'}\r\n${fields.join('\r\n')}\r\n\r\n${one(BODIES)}`
  }).join('')
  return Buffer.from(all, 'latin1').subarray(0, draw(8) === 0 ? draw(all.length) : all.length)
}
