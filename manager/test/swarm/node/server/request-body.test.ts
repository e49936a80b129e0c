import { once } from 'node:events'
import type { ServerHttp2Stream } from 'node:http2'
import { PassThrough } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { Code } from '@connectrpc/connect'
import { describe, expect, it } from 'vitest'
import {
  MemoryReservation,
  readRequestMessage,
  streamRequestBody,
  streamRequestMessages,
} from '../../../../packages/swarm/src/node/grpc/request-body.ts'
import { toCallStream } from '../../../../packages/swarm/src/node/http2/call-stream.ts'
import { createCallQueues } from '../../../../packages/swarm/src/node/server/call-queues.ts'
import type { PeerQuota } from '../../../../packages/swarm/src/node/server/peer-quotas.ts'

const message = (bytes: number): Buffer => {
  const framed = Buffer.alloc(5 + bytes, 7)
  framed.writeUIntBE(bytes, 0, 5)
  return framed
}

/** A call whose request is that stream. */
function callBy(stream: PassThrough, share: Omit<PeerQuota, 'begin' | 'end' | 'release'> & Partial<PeerQuota>) {
  const call = toCallStream(stream as unknown as ServerHttp2Stream)
  const whole = { begin: () => true, end: () => undefined, release: () => undefined, ...share }
  return { call, held: new MemoryReservation(whole) }
}

/** Reads a request whose parts are sent one after the other; `most` is what its sender has left. */
async function read(parts: readonly Uint8Array[], { most = 100, ends = true, requestMs = 60_000 } = {}) {
  const stream = new PassThrough()
  const held: number[] = []
  const hold = (bytes: number): boolean => {
    held.push(bytes)
    return bytes <= most
  }
  for (const part of parts) stream.write(part)
  if (ends) stream.end()
  const pieces: Uint8Array[] = []
  let error: unknown = null
  try {
    const { call, held: taken } = callBy(stream, { hold, requestMs })
    const body = streamRequestBody(async () => await readRequestMessage(call, taken))
    for await (const piece of body) pieces.push(piece)
  } catch (thrown) {
    error = thrown
  }
  return { pieces, held, error }
}

it('a request body is assembled into one buffer of the exact size, however the body is split', async () => {
  const whole = message(60)
  const single = Array.from(whole, (byte) => Uint8Array.of(byte))
  for (const parts of [[whole], single, [whole.subarray(0, 3), whole.subarray(3)]])
    expect(await read(parts)).toEqual({ pieces: [new Uint8Array(whole)], held: [60], error: null })
})

it("a request that exceeds the sender's memory quota is refused as soon as its length prefix arrives", async () => {
  const { pieces, error } = await read([message(101).subarray(0, 9)], { ends: false })
  expect(pieces.map(({ length }) => length)).toEqual([5])
  expect(error).toMatchObject({ code: Code.InvalidArgument, rawMessage: 'request is too large' })
})

it('reading a unary request fails if the body has a second message, and returns the received bytes if the only message is incomplete', async () => {
  expect((await read([message(3), message(3)])).error).toMatchObject({ code: Code.InvalidArgument })
  expect(await read([message(9).subarray(0, 8)])).toMatchObject({ pieces: [{ length: 8 }], error: null })
  expect(await read([])).toEqual({ pieces: [], held: [], error: null })
})

it('reading a request whose body has already ended returns immediately', async () => {
  const stream = new PassThrough({ autoDestroy: false })
  await once(stream.resume().end(), 'end')
  const { call, held } = callBy(stream, { hold: () => true, requestMs: 60_000 })
  expect(await readRequestMessage(call, held)).toEqual({
    bytes: new Uint8Array(),
    refusal: null,
  })
  expect(stream.destroyed).toBe(false)
})

it('a request that does not arrive in time fails', async () => {
  const { error } = await read([message(9).subarray(0, 8)], { ends: false, requestMs: 20 })
  expect(error).toMatchObject({ code: Code.DeadlineExceeded })
})

describe('a streaming request', () => {
  const read = (stream: PassThrough, { most = 100, requestMs = 60_000 } = {}) => {
    let held = 0
    const hold = (bytes: number): boolean => {
      if (held + bytes > most) return false
      held += bytes
      return true
    }
    const release = (bytes: number): void => {
      held -= bytes
    }
    const { call, held: taken } = callBy(stream, { hold, release, requestMs })
    const messages = streamRequestMessages(call, taken)
    return { messages, held: () => held }
  }

  it('yields each message as one buffer, and reserves memory for only one message at a time', async () => {
    const all = [message(60), message(0), message(99)]
    const whole = Buffer.concat(all)
    const single = Array.from(whole, (byte) => Uint8Array.of(byte))
    for (const parts of [all, [whole], single]) {
      const stream = new PassThrough()
      for (const part of parts) stream.write(part)
      stream.end()
      const { messages, held } = read(stream)
      const sizes: number[] = []
      for await (const piece of messages) {
        sizes.push(piece.length)
        expect(held()).toBe(piece.length - 5)
      }
      expect(sizes).toEqual([65, 5, 104])
      expect(held()).toBe(0)
    }
  })

  it('fails if a length prefix announces an oversized message, or if a message times out', async () => {
    const large = new PassThrough()
    large.write(message(101).subarray(0, 9))
    await expect(read(large).messages.next()).rejects.toMatchObject({ code: Code.InvalidArgument })
    const slow = new PassThrough()
    slow.write(message(9).subarray(0, 8))
    await expect(read(slow, { requestMs: 20 }).messages.next()).rejects.toMatchObject({ code: Code.DeadlineExceeded })
  })

  it('the request timeout does not apply between messages, and the server can respond before the request ends', async () => {
    const stream = new PassThrough()
    stream.write(message(3))
    const { messages } = read(stream, { requestMs: 20 })
    await messages.next()
    const second = messages.next()
    await pause(60)
    stream.write(message(4))
    expect((await second).value).toHaveLength(9)
    await messages.return()
    expect(stream.destroyed).toBe(false)
  })
})

it('requests of different peers start in round-robin order, so a peer with many requests delays only its own requests', async () => {
  const inTurn = createCallQueues()
  const begun: string[] = []
  const all = ['a', 'a', 'a', 'b', 'c', 'b'].map(async (line, at) => {
    await new Promise<void>((resolve) => {
      inTurn(line, () => {
        begun.push(`${line}${at}`)
        resolve()
      })
    })
  })
  expect(begun).toEqual([])
  await Promise.all(all)
  expect(begun).toEqual(['a0', 'b3', 'c4', 'a1', 'b5', 'a2'])
})
