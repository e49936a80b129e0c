import { describe, expect, it } from 'vitest'
import { frame, PREFACE } from '../../../../test/support/broken-frames.ts'
import { type SeededRandom, seededRandom } from '../../../../test/support/seeded-random.ts'
import { until } from '../../../../test/support/until.ts'
import { field, rawCall, rawHttp2 } from '../../support/swarm-raw.ts'
import { close, FORMS, HELLO, open } from './forms.ts'
import { BUNDLE, CALLERS, type Caller, FETCH, openManager, PUBLISH } from './open-manager.ts'
import {
  CANCEL,
  callOf,
  DATA,
  farewellOf,
  GOAWAY,
  greetedPeer,
  INITIAL_WINDOW_SIZE,
  messageOf,
  numbers,
  PING,
  type RawPeer,
  RST_STREAM,
  rawPeer,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
} from './raw-peer.ts'

async function scene(caller: Caller, settings?: Buffer) {
  const manager = await openManager(caller)
  return { manager, peer: await greetedPeer(manager.port, manager.options, settings) }
}

/** The answer on a stream, once it has ended. */
async function answerOn(peer: RawPeer, stream: number) {
  const reply = peer.replyOn(stream)
  await peer.until(() => reply.end !== null)
  return { headers: reply.headers, body: Buffer.concat(reply.parts), end: reply.end }
}

/** In pieces of 1 to 64 bytes. */
function* cut(bytes: Buffer, { bytes: draw }: SeededRandom): Generator<Buffer, void, void> {
  for (let at = 0; at < bytes.length;) {
    const end = at + 1 + (draw(1)[0]! % 64)
    yield bytes.subarray(at, end)
    at = end
  }
}

/** Hears all that the server sends unless it waits for something. */
async function settle(peer: RawPeer): Promise<void> {
  for (let round = 0; round < 3; round += 1) {
    const pings = () => peer.heard.filter(({ type }) => type === PING).length
    const before = pings()
    peer.send(frame(PING, 0, 0, Buffer.alloc(8)))
    expect(await peer.until(() => pings() > before)).toBe(true)
  }
}

describe.each(CALLERS)('HTTP/2 requests from %s', (caller) => {
  it('the response is the same however the request is split into frames', async () => {
    const { peer } = await scene(caller)
    for (const [at, [form, framesOf]] of Object.entries(FORMS).entries()) {
      const id = 2 * at + 1
      peer.send(...framesOf(id))
      const { headers, body, end } = await answerOn(peer, id)
      const [head, trailers] = headers
      expect(head, form).toMatchObject({ ':status': '200', 'content-type': 'application/grpc+proto' })
      expect({ trailers, body, end }, form).toEqual({
        trailers: { 'grpc-status': '0' },
        body: HELLO,
        end: 'END_STREAM',
      })
    }
  })

  it('the response is the same however the bytes are split into chunks', async () => {
    const manager = await openManager(caller)
    const forms = Object.values(FORMS)
    for (let seed = 0; seed < forms.length; seed += 1) {
      const ids = [1, 3, 5, 7]
      const calls = ids.flatMap((id, at) => forms[(seed + at) % forms.length]!(id))
      const peer = await rawPeer(manager.port, manager.options)
      await peer.sendApart(cut(Buffer.concat([PREFACE, frame(SETTINGS, 0, 0), ...calls]), seededRandom(seed)))
      for (const id of ids) expect(await answerOn(peer, id)).toMatchObject({ body: HELLO, end: 'END_STREAM' })
      peer.leave()
    }
  })

  it('the server returns an error for an unknown or forbidden method', async () => {
    const { peer } = await scene(caller)
    peer.send(callOf(1, '/nothing'), callOf(3, '/docker.swarmkit.v1.CA/GetUnlockKey'))
    expect(await answerOn(peer, 1)).toMatchObject({ headers: [{ ':status': '404' }], end: 'END_STREAM' })
    const { headers, end } = await answerOn(peer, 3)
    expect({ end, ...headers[0], ...headers[1] }).toMatchObject({
      ...{ end: 'END_STREAM', ':status': '200', 'grpc-status': '7' },
      'leastwise-code': caller === 'a stranger' ? 'CALLER_ANONYMOUS' : 'CALLER_ROLE',
    })
  })

  it('several requests on one connection proceed independently', async () => {
    const { manager, peer } = await scene(caller)
    const texts = ['one', 'another', 'a third'].map((text) => messageOf(field(1, text)))
    for (const at of texts.keys()) peer.send(open(2 * at + 1))
    for (const [at, text] of [...texts.entries()].reverse()) peer.send(frame(DATA, 0, 2 * at + 1, text.subarray(0, 6)))
    await settle(peer)
    expect(peer.heard.filter(({ stream }) => stream > 0)).toEqual([])
    for (const [at, text] of texts.entries()) peer.send(close(2 * at + 1, text.subarray(6)))
    for (const [at, body] of texts.entries()) expect((await answerOn(peer, 2 * at + 1)).body).toEqual(body)
    manager.parts = function* () {
      for (let part = 0; part < 500; part += 1) yield Buffer.from(String(part))
    }
    peer.send(callOf(11, FETCH))
    const all = Array.from({ length: 500 }, (_, part) => messageOf(field(1, String(part))))
    expect((await answerOn(peer, 11)).body).toEqual(Buffer.concat(all))
  })

  it('the server can respond before the request has ended, and then tells the client to stop sending', async () => {
    const { peer } = await scene(caller)
    peer.send(open(1, BUNDLE), frame(DATA, 0, 1, Buffer.concat([HELLO, HELLO])))
    const { headers } = await answerOn(peer, 1)
    expect(headers.at(-1)).toMatchObject({ 'leastwise-code': 'REQUEST_MALFORMED' })
    expect(await peer.until(() => peer.heard.some(({ type, stream }) => type === RST_STREAM && stream === 1))).toBe(
      true,
    )
    peer.send(callOf(3, FETCH))
    expect(await answerOn(peer, 3)).toMatchObject({ end: 'END_STREAM' })
  })

  it('the server cancels a request when the client resets the stream or disconnects', async () => {
    const { manager, peer } = await scene(caller)
    const over: string[] = []
    manager.parts = async function* (name, signal) {
      yield Buffer.from(name)
      await new Promise((resolve) => {
        signal.addEventListener('abort', resolve)
      })
      over.push(name)
    }
    const messages = Buffer.concat([HELLO, HELLO])
    for (const id of [1, 5])
      peer.send(callOf(id, FETCH, field(1, String(id))), open(id + 2, PUBLISH), frame(DATA, 0, id + 2, messages))
    await peer.until(() => [1, 5].every((id) => peer.replyOn(id).size > 0))
    expect(over).toEqual([])
    peer.send(frame(RST_STREAM, 0, 1, numbers(CANCEL)), frame(RST_STREAM, 0, 3, numbers(CANCEL)))
    await until('the reset calls end', () => over.length === 1 && manager.published.length === 1)
    expect(over).toEqual(['1'])
    await settle(peer)
    peer.leave()
    await until('all calls end', () => over.length === 2 && manager.published.length === 2)
    await until('the connection is gone', () => manager.server.sessions().length === 0)
  })

  it.each(['the server', 'the caller'])(
    'after %s sends GOAWAY, open requests finish and then the connection closes',
    async (who) => {
      const { manager, peer } = await scene(caller)
      peer.send(open(1), frame(DATA, 0, 1, HELLO.subarray(0, 7)))
      await settle(peer)
      const closing = who === 'the server' ? manager.server.close({ graceMs: 60_000 }) : Promise.resolve()
      if (who === 'the server') await peer.until(() => farewellOf(peer) === 'NO_ERROR')
      else peer.send(frame(GOAWAY, 0, 0, numbers(0, 0)))
      await settle(peer)
      expect(peer.isClosed()).toBe(false)
      peer.send(close(1, HELLO.subarray(7)))
      expect(await answerOn(peer, 1)).toMatchObject({ body: HELLO, end: 'END_STREAM' })
      await peer.until(() => false)
      await closing
    },
  )

  it('the server sends no more data than the flow-control window allows', async () => {
    const { manager, peer } = await scene(caller, setting(INITIAL_WINDOW_SIZE, 1))
    const part = Buffer.alloc(1000, 'abcdefg')
    manager.parts = () => [part]
    const body = messageOf(field(1, part))
    const hasHeard = async (bytes: number): Promise<void> => {
      await peer.until(() => peer.replyOn(1).size >= bytes)
      await settle(peer)
      expect(Buffer.concat(peer.replyOn(1).parts)).toEqual(body.subarray(0, bytes))
    }
    peer.send(callOf(1, FETCH))
    await hasHeard(1)
    peer.send(frame(WINDOW_UPDATE, 0, 1, numbers(1)), frame(WINDOW_UPDATE, 0, 1, numbers(1)))
    await hasHeard(3)
    // The window of an open call changes by as much as that of a new one, and may be less than nothing.
    peer.send(frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 101)))
    await hasHeard(103)
    peer.send(frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 41)), frame(WINDOW_UPDATE, 0, 1, numbers(60)))
    await hasHeard(103)
    peer.send(frame(WINDOW_UPDATE, 0, 1, numbers(7)))
    await hasHeard(110)
    peer.send(frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 65_535)))
    expect(await answerOn(peer, 1)).toMatchObject({ body, end: 'END_STREAM' })
  })

  it('a slowly read large response does not block other requests', async () => {
    const { manager, peer } = await scene(caller)
    const part = Buffer.alloc(65_536, 'abcdefg')
    manager.parts = () => Array.from({ length: 48 }, () => part)
    const large = peer.replyOn(1)
    peer.send(callOf(1, FETCH))
    // Both windows are as large, so the one of the connection is full.
    await peer.until(() => large.size === 65_535)
    peer.send(frame(WINDOW_UPDATE, 0, 0, numbers(10_000_000)))
    await settle(peer)
    expect(large.size).toBe(65_535)
    let id = 1
    while (large.end === null) {
      id += 2
      peer.send(callOf(id, BUNDLE))
      expect(await answerOn(peer, id)).toMatchObject({ end: 'END_STREAM' })
      const before = large.size
      peer.send(frame(WINDOW_UPDATE, 0, 1, numbers(300_000)))
      await peer.until(() => large.size === before + 300_000 || large.end !== null)
    }
    expect(id).toBeGreaterThan(20)
    const message = messageOf(field(1, part))
    expect(Buffer.concat(large.parts).equals(Buffer.concat(Array.from({ length: 48 }, () => message)))).toBe(true)
  })

  it('the server accepts a request of 3 MB', async () => {
    const manager = await openManager(caller)
    const session = await rawHttp2(manager.port, manager.options)
    // A stranger may not send much at once.
    const size = caller === 'a stranger' ? 10_000 : 1_500_000
    const message = messageOf(field(1, 'x'.repeat(size)))
    const messages = Buffer.concat(Array.from({ length: 3_000_000 / size }, () => message))
    expect(await rawCall(session, 'LogBroker/PublishLogs', Buffer.of(), messages)).toMatchObject({ grpcStatus: 0 })
    expect(manager.published).toEqual([3_000_000])
  })
})
