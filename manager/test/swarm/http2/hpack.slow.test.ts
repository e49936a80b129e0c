import { once } from 'node:events'
import type { ServerHttp2Stream } from 'node:http2'
import * as http2 from 'node:http2'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import {
  createHeaderReader,
  encodeHeaderBlock,
  HpackError,
  MalformedHeadersError,
} from '../../../packages/swarm/src/node/http2/hpack.ts'
import { HpackDecoder } from '../../../packages/swarm/src/node/http2/hpack-decoder.ts'

const hex = (text: string): Uint8Array => Buffer.from(text.replaceAll(' ', ''), 'hex')

describe('the examples of RFC 7541', () => {
  const read = (decoder: HpackDecoder, block: string): readonly string[] | undefined =>
    decoder.read(hex(block), 4096)?.map(({ name, value }) => `${name}: ${value}`)

  it.each([
    ['C.2.1', '400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572', 'custom-key: custom-header'],
    ['C.2.2', '040c 2f73 616d 706c 652f 7061 7468', ':path: /sample/path'],
    ['C.2.3', '1008 7061 7373 776f 7264 0673 6563 7265 74', 'password: secret'],
    ['C.2.4', '82', ':method: GET'],
  ])('decodes the example %s', (_, block, field) => {
    expect(read(new HpackDecoder(4096), block)).toEqual([field])
  })

  it.each([
    [
      'C.3',
      '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
      '8286 84be 5808 6e6f 2d63 6163 6865',
      '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
    ],
    [
      'C.4',
      '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
      '8286 84be 5886 a8eb 1064 9cbf',
      '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
    ],
  ])('decodes the requests of example %s', (_, ...blocks) => {
    const decoder = new HpackDecoder(4096)
    const [host, first] = [':authority: www.example.com', [':method: GET', ':scheme: http', ':path: /']]
    expect(blocks.map((block) => read(decoder, block))).toEqual([
      [...first, host],
      [...first, host, 'cache-control: no-cache'],
      [':method: GET', ':scheme: https', ':path: /index.html', host, 'custom-key: custom-value'],
    ])
  })

  it.each([
    [
      'C.5',
      `4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3120 474d 546e
       1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70 6c65 2e63 6f6d`,
      '4803 3330 37c1 c0bf',
      `88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d 54c0 5a04 677a 6970 7738 666f 6f3d
       4153 444a 4b48 514b 425a 584f 5157 454f 5049 5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33 3630 303b 2076 6572
       7369 6f6e 3d31`,
    ],
    [
      'C.6',
      `4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad 1718 63c7 8f0b
       97c8 e9ae 82ae 43d3`,
      '4883 640e ffc1 c0bf',
      `88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 b335 dfdf
       cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07`,
    ],
  ])('decodes the responses of example %s, with a small dynamic table', (_, ...blocks) => {
    const decoder = new HpackDecoder(256)
    const [cache, place] = ['cache-control: private', 'location: https://www.example.com']
    const date = (second: number): string => `date: Mon, 21 Oct 2013 20:13:${second} GMT`
    const cookie = 'set-cookie: foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1'
    expect(blocks.map((block) => read(decoder, block.replaceAll('\n', '')))).toEqual([
      [':status: 302', cache, date(21), place],
      [':status: 307', cache, date(21), place],
      [':status: 200', cache, date(22), place, 'content-encoding: gzip', cookie],
    ])
  })
})

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

function frame(type: number, flags: number, stream: number, content: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(9)
  head.writeUIntBE(content.length, 0, 3)
  head.set([type, flags], 3)
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, content])
}

/** Fields as they are, each added to the table. */
const blockOf = (fields: readonly string[]): Buffer =>
  Buffer.concat(
    fields.map((field) => {
      const [name = '', value = ''] = field.split(': ')
      const length =
        value.length < 127 ? [value.length] : [127, ((value.length - 127) & 127) | 128, (value.length - 127) >> 7]
      return Buffer.concat([
        Buffer.from([0x40, name.length]),
        Buffer.from(name),
        Buffer.from(length),
        Buffer.from(value),
      ])
    }),
  )

/** The header blocks of what a client has sent. */
function blocksOf(sent: Buffer): readonly Buffer[] {
  const blocks: Buffer[] = []
  for (let at = 24, length = 0; at < sent.length; at += 9 + length) {
    length = sent.readUIntBE(at, 3)
    const [type = 0, flags = 0] = sent.subarray(at + 3)
    const content = sent.subarray(at + 9, at + 9 + length)
    if (type === 1) blocks.push(content.subarray((flags & 0x20) === 0 ? 0 : 5))
    if (type === 9) blocks.push(Buffer.concat([blocks.pop() ?? content, content]))
  }
  return blocks
}

async function portOf(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

describe('HPACK compatibility with node:http2', () => {
  const server = http2.createServer({ settings: { maxHeaderListSize: 65_535 } })
  const received: http2.IncomingHttpHeaders[] = []
  let port = 0
  beforeAll(async () => {
    port = await portOf(server)
    server.on('stream', (stream: ServerHttp2Stream, headers) => {
      received.push(headers)
      stream.on('error', () => undefined)
      stream.respond({ ':status': 200 }, { endStream: true })
    })
  })
  afterAll(() => {
    server.close()
  })

  it('decodes the headers from a node:http2 client to the same objects that a node:http2 server produces', async () => {
    const name = fc.constantFrom('accept', 'cookie', 'set-cookie', 'x-a', 'x-b', 'via', '__proto__', '1', 'constructor')
    const single = fc.constantFrom('authorization', 'content-type', 'user-agent', 'grpc-timeout', 'date')
    const value = fc
      .oneof(
        fc.constantFrom('', 'a', 'identity'),
        fc.string({ unit: fc.integer({ min: 32, max: 255 }).map((code) => String.fromCharCode(code)), maxLength: 300 }),
      )
      .map((text) => text.replaceAll('\x7f', '').replace(/^ +| +$/g, ''))
    const lists = fc.array(
      fc.record({
        several: fc.dictionary(name, fc.array(value, { minLength: 1, maxLength: 3 }), { maxKeys: 5 }),
        one: fc.dictionary(single, value, { maxKeys: 3 }),
        sensitive: fc.subarray(['x-a', 'accept', 'user-agent']),
      }),
      { minLength: 20, maxLength: 20 },
    )
    await fc.assert(
      fc.property(lists, async (requests) => {
        const sent: Buffer[] = []
        const relay = createServer((near) => {
          near.on('data', (chunk: Buffer) => sent.push(chunk))
          near.pipe(connect(port, '127.0.0.1')).pipe(near)
        })
        const client = http2.connect(`http://127.0.0.1:${await portOf(relay)}`)
        received.length = 0
        for (const { several, one, sensitive } of requests)
          await new Promise((resolve, reject) => {
            const headers = { ':path': '/a', ...several, ...one, [http2.sensitiveHeaders]: sensitive }
            client.request(headers).on('error', reject).on('close', resolve).resume()
          })
        client.close()
        relay.close()
        const reader = createHeaderReader({ maxBytes: 65_535 })
        expect(blocksOf(Buffer.concat(sent)).map((block) => reader.read(block))).toStrictEqual(received)
      }),
      { numRuns: 5 },
    )
  })

  const RIGHT = [':method: POST', ':scheme: https', ':path: /a', ':authority: manager']
  const WRONG: readonly (readonly string[])[] = [
    [...RIGHT, 'Upper: a'],
    [...RIGHT, 'x-a: b', ':path: /b'],
    ['x-a: b', ...RIGHT],
    [...RIGHT, ':path: /b'],
    [...RIGHT, ':status: 200'],
    [...RIGHT, ':unknown: a'],
    [...RIGHT.slice(1)],
    [...RIGHT.slice(0, 2), ':path: ', ':authority: manager'],
    [...RIGHT, 'connection: close'],
    [...RIGHT, 'transfer-encoding: chunked'],
    [...RIGHT, 'te: gzip'],
  ]

  it('refuses the same requests as a node:http2 server', async () => {
    const near = connect(port, '127.0.0.1').resume()
    received.length = 0
    const frames = WRONG.map((fields, at) => frame(1, 5, 2 * at + 1, blockOf(fields)))
    near.write(Buffer.concat([PREFACE, frame(4, 0, 0), ...frames, frame(1, 5, 2 * WRONG.length + 1, blockOf(RIGHT))]))
    await vi.waitFor(
      () => {
        expect(received).toHaveLength(1)
      },
      { timeout: 20_000 },
    )
    near.destroy()
    const reader = createHeaderReader({ maxBytes: 4096 })
    for (const fields of WRONG) expect(() => reader.read(blockOf(fields)), fields.join()).toThrow(MalformedHeadersError)
    expect(reader.read(blockOf(RIGHT))).toStrictEqual(received[0])
  })

  it('encodes headers that a node:http2 client can decode, even with a table size of zero', async () => {
    const manager = createServer()
    const arrived = once(manager, 'connection')
    const head = { 'X-Long': 'a'.repeat(5000), ':status': 200, 'set-cookie': ['a', 'b'], 'x-n': 7, etag: undefined }
    const client = http2.connect(`http://127.0.0.1:${await portOf(manager)}`, { settings: { headerTableSize: 0 } })
    const call = client.request({ ':path': '/' })
    const answer = new Promise((resolve) => call.once('response', resolve))
    const trailer = new Promise((resolve) => call.once('trailers', resolve))
    call.resume()
    const [far] = (await arrived) as [Socket]
    // A response before the client's request would be a protocol error.
    await once(far.resume(), 'data')
    far.write(Buffer.concat([frame(4, 0, 0), frame(4, 1, 0)]))
    far.write(
      Buffer.concat([
        frame(1, 4, 1, encodeHeaderBlock(head)),
        frame(1, 5, 1, encodeHeaderBlock({ 'grpc-status': '0' })),
      ]),
    )
    expect(await answer).toMatchObject({
      ':status': 200,
      'x-long': head['X-Long'],
      'set-cookie': ['a', 'b'],
      'x-n': '7',
    })
    expect(await trailer).toMatchObject({ 'grpc-status': '0' })
    client.destroy()
    manager.close()
  })
})

describe('a repeated header block', () => {
  const REQUEST = '8286 84'
  const add = (value: string): string => `4001 6101 ${Buffer.from(value).toString('hex')}`

  it('is decoded by the current table', () => {
    const reader = createHeaderReader({ maxBytes: 4096 })
    const newest = (): unknown => reader.read(hex(`${REQUEST} be`))?.['a']
    reader.read(hex(`${REQUEST} ${add('1')}`))
    expect([newest(), newest()]).toEqual(['1', '1'])
    reader.read(hex(add('2')), true)
    expect([newest(), newest()]).toEqual(['2', '2'])
  })

  it('adds its fields to the table each time', () => {
    const reader = createHeaderReader({ maxBytes: 4096 })
    for (const _ of [1, 2]) reader.read(hex(`${REQUEST} ${add('1')}`))
    expect(reader.read(hex(`${REQUEST} bf`))?.['a']).toBe('1')
  })

  it('is refused as trailers if it has pseudo-headers', () => {
    const reader = createHeaderReader({ maxBytes: 4096 })
    reader.read(hex(REQUEST))
    expect(() => reader.read(hex(REQUEST), true)).toThrow(MalformedHeadersError)
  })
})

it('decodes trailers, which have no pseudo-headers', () => {
  const reader = createHeaderReader({ maxBytes: 4096 })
  expect(reader.read(blockOf(['x-a: b']), true)).toMatchObject({ 'x-a': 'b' })
  expect(() => reader.read(blockOf([':path: /']), true)).toThrow(MalformedHeadersError)
})

describe('an invalid or oversized header block', () => {
  it.each([
    ['a table that is larger than allowed', '3fe2 1f'],
    ['another size of the table after a field', '8220'],
    ['a number that does not end', 'ffff ffff ffff ffff'],
    ['field 0', '80'],
    ['a field that the table does not have', 'be'],
    ['a name that the table does not have', '7f00 0161'],
    ['a string that is longer than the block', '0001 617f ffff ff7f 61'],
    ['only half a field', '0001 61'],
    ['more than 7 bits after the text', '0001 6182 1fff'],
    ['zeros after the text', '0001 6181 18'],
    ['the end within a string', '0001 6184 ffff ffff'],
  ])('throws HpackError for a header block with %s', (_, block) => {
    expect(() => createHeaderReader({ maxBytes: 4096 }).read(hex(block))).toThrow(HpackError)
  })

  it('returns null for a header list larger than maxBytes, and still decodes the next block', () => {
    const reader = createHeaderReader({ maxBytes: 4096 })
    const [large, request] = [
      blockOf([`x-a: ${'a'.repeat(3000)}`]),
      blockOf([':method: POST', ':scheme: https', ':path: /']),
    ]
    expect(reader.read(Buffer.concat([request, large, Buffer.alloc(10_000, 0xbe)]))).toBeNull()
    expect(reader.read(Buffer.concat([hex('83 87 84 be')]))).toMatchObject({ ':path': '/', 'x-a': 'a'.repeat(3000) })
  })
})
