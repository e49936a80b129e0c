import { constants } from 'node:http2'
import type { ConnectionOptions } from 'node:tls'
import { block, frame, PREFACE } from '../../../../test/support/broken-frames.ts'
import { HpackDecoder } from '../../../packages/swarm/src/node/http2/hpack-decoder.ts'
import { rawTls } from '../../support/swarm-raw.ts'

/** Kinds of frames (RFC 9113 section 6). */
export const DATA = 0
export const HEADERS = 1
export const PRIORITY = 2
export const RST_STREAM = 3
export const SETTINGS = 4
export const PUSH_PROMISE = 5
export const PING = 6
export const GOAWAY = 7
export const WINDOW_UPDATE = 8
export const CONTINUATION = 9

/** Of SETTINGS and PING. */
export const ACK = 1
export const END_STREAM = 1
export const END_HEADERS = 4
export const PADDED = 8
export const WITH_PRIORITY = 32

export const INITIAL_WINDOW_SIZE = 4

/** One frame as the server has sent it. */
export interface Frame {
  readonly type: number
  readonly flags: number
  readonly stream: number
  readonly payload: Buffer
}

type Headers = Readonly<Record<string, string>>

/** What the server has sent on one stream so far. */
export interface Reply {
  /** Of the head first, then of the trailers. */
  readonly headers: Headers[]
  readonly parts: Buffer[]
  size: number
  /** `END_STREAM`, or the error of a reset; null while there may be more. */
  end: string | null
}

/** A client that says over TLS what it is told to, and keeps what it hears. */
export interface RawPeer {
  readonly send: (...bytes: readonly Uint8Array[]) => void
  /** The same, each in a TLS record of its own. */
  readonly sendApart: (parts: Iterable<Uint8Array>) => Promise<void>
  readonly heard: readonly Frame[]
  readonly replyOn: (stream: number) => Reply
  /** Resolves once something is so; false when the connection ended before. */
  readonly until: (isSo: () => boolean) => Promise<boolean>
  readonly isClosed: () => boolean
  /** Reads nothing, from now on or no longer. */
  readonly beDeaf: (isDeaf: boolean) => void
  /** Ends its side of the connection. */
  readonly end: () => void
  readonly leave: () => void
}

const ERRORS = [
  ...['NO_ERROR', 'PROTOCOL_ERROR', 'INTERNAL_ERROR', 'FLOW_CONTROL_ERROR', 'SETTINGS_TIMEOUT', 'STREAM_CLOSED'],
  ...['FRAME_SIZE_ERROR', 'REFUSED_STREAM', 'CANCEL', 'COMPRESSION_ERROR', 'CONNECT_ERROR', 'ENHANCE_YOUR_CALM'],
]
export const CANCEL = constants.NGHTTP2_CANCEL

const errorOf = ({ payload }: Frame, at: number): string => ERRORS[payload.readUInt32BE(at)] ?? 'UNKNOWN'

/** Why the server ends the connection, as far as it has said so. */
export const farewellOf = ({ heard }: Pick<RawPeer, 'heard'>): string | null => {
  const farewell = heard.find(({ type }) => type === GOAWAY)
  return farewell === undefined ? null : errorOf(farewell, 4)
}

/** @param isPolite - Whether it acknowledges settings. */
export async function rawPeer(port: number, options: ConnectionOptions, isPolite = false): Promise<RawPeer> {
  const socket = await rawTls(port, options)
  const heard: Frame[] = []
  const replies = new Map<number, Reply>()
  const decoder = new HpackDecoder(4096)
  const waiting = new Set<() => void>()
  let unread: Buffer = Buffer.alloc(0)
  let isClosed = false
  const wake = (): void => {
    for (const look of [...waiting]) look()
  }
  const replyOn = (id: number): Reply => {
    const reply = replies.get(id) ?? { headers: [], parts: [], size: 0, end: null }
    replies.set(id, reply)
    return reply
  }
  const send = (...bytes: readonly Uint8Array[]): void => {
    if (socket.writable) socket.write(Buffer.concat(bytes))
  }
  const hear = (it: Frame): void => {
    heard.push(it)
    if (isPolite && it.type === SETTINGS && it.flags === 0) send(frame(SETTINGS, ACK, 0))
    const reply = replyOn(it.stream)
    if (it.type === HEADERS) {
      const fields = decoder.read(it.payload, 65_536) ?? []
      reply.headers.push(Object.fromEntries(fields.map(({ name, value }) => [name, value])))
    } else if (it.type === DATA) {
      reply.parts.push(it.payload)
      reply.size += it.payload.length
    }
    if (it.type === RST_STREAM) reply.end ??= errorOf(it, 0)
    else if (it.type <= HEADERS && (it.flags & END_STREAM) !== 0) reply.end ??= 'END_STREAM'
  }
  socket.on('data', (chunk: Buffer) => {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk])
    while (unread.length >= 9 && unread.length >= 9 + unread.readUIntBE(0, 3)) {
      const end = 9 + unread.readUIntBE(0, 3)
      hear({ type: unread[3]!, flags: unread[4]!, stream: unread.readUInt32BE(5), payload: unread.subarray(9, end) })
      unread = unread.subarray(end)
    }
    wake()
  })
  socket.on('error', () => undefined)
  socket.once('close', () => {
    isClosed = true
    wake()
  })
  return {
    send,
    sendApart: async (parts) => {
      for (const part of parts) {
        if (!socket.writable) return
        await new Promise((resolve) => socket.write(part, resolve))
      }
    },
    heard,
    replyOn,
    until: async (isSo) =>
      await new Promise((resolve) => {
        const look = (): void => {
          const is = isSo()
          if (!is && !isClosed) return
          waiting.delete(look)
          resolve(is)
        }
        waiting.add(look)
        look()
      }),
    isClosed: () => isClosed,
    beDeaf: (isDeaf) => {
      if (isDeaf) socket.pause()
      else socket.resume()
    },
    end: () => {
      socket.end()
    },
    leave: () => {
      socket.destroy()
    },
  }
}

/** Numbers of four bytes each. */
export function numbers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value, 4 * at)
  return bytes
}

/** One value of SETTINGS. */
export const setting = (id: number, value: number): Buffer => Buffer.concat([numbers(id).subarray(2), numbers(value)])

/** Has begun as it should, and was told so. */
export async function greetedPeer(
  port: number,
  options: ConnectionOptions,
  settings: Uint8Array = new Uint8Array(),
): Promise<RawPeer> {
  const peer = await rawPeer(port, options, true)
  peer.send(PREFACE, frame(SETTINGS, 0, 0, settings))
  await peer.until(() => peer.heard.some(({ type, flags }) => type === SETTINGS && flags === ACK))
  return peer
}

export type Fields = readonly (readonly [string, string])[]

/** The header fields of a call. */
export const headOf = (path: string): Fields => [
  [':method', 'POST'],
  [':scheme', 'https'],
  [':path', path],
  [':authority', 'manager'],
  ['content-type', 'application/grpc'],
  ['te', 'trailers'],
]

/** One message as gRPC sends it. */
export const messageOf = (message: Uint8Array): Buffer =>
  Buffer.concat([Buffer.alloc(1), numbers(message.length), message])

/** A call in two frames. */
export const callOf = (stream: number, path: string, message: Uint8Array = new Uint8Array()): Buffer =>
  Buffer.concat([
    frame(HEADERS, END_HEADERS, stream, block(headOf(path))),
    frame(DATA, END_STREAM, stream, messageOf(message)),
  ])

/** Sends a ping. True once the server has read all before it, false if the connection ends first. */
export async function isServed(peer: RawPeer): Promise<boolean> {
  const from = peer.heard.length
  peer.send(frame(PING, 0, 0, Buffer.from('is it up')))
  return await peer.until(() =>
    peer.heard.slice(from).some(({ type, payload }) => type === PING && payload.toString() === 'is it up'),
  )
}
