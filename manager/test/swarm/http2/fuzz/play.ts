import { Duplex } from 'node:stream'
import type { CallStream } from '../../../../packages/swarm/src/node/http2/call-stream.ts'
import { Http2ServerConnection } from '../../../../packages/swarm/src/node/http2/connection.ts'
import { MAX_LIST_BYTES } from './header-blocks.ts'
import type { Handler, Input } from './inputs.ts'

export const MAX_STREAMS = 64

/** What the server did with an input. */
export interface Played {
  readonly cpuMicros: number
  /** Each write, and how many bytes of the input had arrived by then. */
  readonly written: (readonly [bytes: Buffer, arrived: number])[]
  readonly calls: number
  readonly mostOpenCalls: number
  /** The bytes that had arrived when the connection ended, or all. */
  readonly bytesRead: number
  /** The bytes that waited for the client when the connection ended. */
  readonly unsentBytes: number
  /** Whether the server closed the connection without a farewell. */
  readonly wasCut: boolean
  readonly isOpen: boolean
  /** Closes the connection and lets go of it. Gives how many calls were not told of their end. */
  readonly close: () => Promise<number>
}

const PIECE = Buffer.alloc(20_000)
/** A host that answers without end would cause costs that are not those of the input. */
const MAX_PIECES = 64

const nextTick = async (): Promise<void> => {
  await new Promise<void>((resolve) => {
    process.nextTick(resolve)
  })
}

function serve(call: CallStream, handler: Handler, takePiece: () => boolean): void {
  if (handler === 'refuse') call.refuse(404)
  else if (handler === 'reset') call.close(7)
  else if (handler === 'stream') {
    call.respond({ ':status': 200 })
    call.onChange = () => {
      if (!call.isFull && !call.isOver && takePiece()) call.write(PIECE)
    }
  } else if (handler !== 'ignore')
    call.onChange = () => {
      call.take()
      if (handler === 'read' || !call.isRead) return
      call.onChange = null
      call.respond({ ':status': 200 })
      call.end(() => ({ 'grpc-status': '0' }), PIECE.subarray(0, 20))
    }
  call.onChange?.()
}

/** Feeds an input to a connection in memory, and measures the processor time. */
export async function play({ bytes, cuts, deaf, roomBytes, handlers }: Input): Promise<Played> {
  const written: Played['written'] = []
  const held = { arrived: 0, isDeaf: false, resume: (): void => undefined, pieces: 0, hasEnded: false }
  const counts = { calls: 0, mostOpenCalls: 0, unsentBytes: 0 }
  // A host keeps the headers of its open calls.
  const open = new Map<CallStream, unknown>()
  let socket: Duplex | null = new Duplex({
    read: () => undefined,
    writev: (chunks, done) => {
      for (const { chunk } of chunks) written.push([chunk as Buffer, held.arrived])
      if (held.isDeaf) held.resume = done
      else done()
    },
  })
  const pieces = cuts.map((end, at) => new Uint8Array(bytes.subarray(cuts[at - 1] ?? 0, end)))
  const before = process.cpuUsage()
  let connection: Http2ServerConnection | null = new Http2ServerConnection(socket, {
    ...{ maxStreams: MAX_STREAMS, maxHeaderBytes: MAX_LIST_BYTES, roomBytes },
    // A slow client, which regains its allowance of broken calls.
    now: () => held.arrived / 16,
    onProgress: () => undefined,
    onEnd: () => {
      held.hasEnded = true
      counts.unsentBytes = socket?.writableLength ?? 0
    },
    onCall: (call, headers) => {
      counts.mostOpenCalls = Math.max(counts.mostOpenCalls, open.set(call, headers).size)
      call.whenOver(() => open.delete(call))
      serve(call, handlers[counts.calls++ % handlers.length]!, () => held.pieces++ < MAX_PIECES)
    },
  })
  for (let at = 0; at < pieces.length && !held.hasEnded; at += 1) {
    held.isDeaf = at >= deaf[0] && at < deaf[1]
    if (at === deaf[1]) {
      held.resume()
      // The server hears in the next tick that its writes are done.
      await nextTick()
    }
    held.arrived = cuts[at]!
    socket.emit('data', Buffer.from(pieces[at]!.buffer))
    await nextTick()
  }
  const { user, system } = process.cpuUsage(before)
  pieces.length = 0
  return {
    ...{ cpuMicros: user + system, written, ...counts, bytesRead: held.arrived, isOpen: !held.hasEnded },
    wasCut: socket.destroyed && !socket.writableEnded,
    close: async () => {
      connection?.destroy()
      ;[connection, socket, held.resume] = [null, null, () => undefined]
      await nextTick()
      return open.size
    },
  }
}
