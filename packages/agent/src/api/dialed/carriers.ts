import type { Duplex } from 'node:stream'
import { createNotifier } from '@leastwise/base'
import { type CheckedSocket, carryStreams } from '@leastwise/peer'
import type { ConnectStream } from '@leastwise/swarm/node'

/** The sockets through which an agent may reach its manager. */
export interface Carriers {
  /** Opens a stream on the newest proven socket, or else on the oldest other one. Waits while there is none. */
  readonly connect: ConnectStream
  /** Adds a socket until it disconnects. */
  readonly add: (socket: CheckedSocket, standing: 'proven' | 'unproven') => void
  /** Removes a socket that is not proven, and ends its streams. */
  readonly refuse: (socket: CheckedSocket) => void
  /** Removes all sockets. */
  readonly clear: () => void
}

interface Carrier {
  isProven: boolean
  readonly streams: Set<Duplex>
  readonly remove: () => void
}

const openers = new WeakMap<CheckedSocket, () => Duplex>()

function openStreamOn(socket: CheckedSocket, { streams }: Carrier): Duplex {
  const open = openers.get(socket) ?? carryStreams(socket)
  openers.set(socket, open)
  const stream = open()
  streams.add(stream)
  return stream.once('close', () => streams.delete(stream))
}

export function createCarriers(): Carriers {
  const carriers = new Map<CheckedSocket, Carrier>()
  const added = createNotifier()
  const create = (socket: CheckedSocket): Carrier => {
    const streams = new Set<Duplex>()
    const remove = (): void => {
      socket.off('disconnect', remove)
      carriers.delete(socket)
      for (const stream of streams) stream.destroy()
    }
    socket.on('disconnect', remove)
    return { isProven: false, streams, remove }
  }
  return {
    connect: async ({ signal }) => {
      for (;;) {
        signal.throwIfAborted()
        const all = [...carriers]
        const best = all.findLast(([, { isProven }]) => isProven) ?? all[0]
        if (best !== undefined) return openStreamOn(...best)
        await added.wait(signal)
      }
    },
    add: (socket, standing) => {
      if (!socket.connected) return
      const carrier = carriers.get(socket) ?? create(socket)
      carrier.isProven ||= standing === 'proven'
      carriers.set(socket, carrier)
      added.notify()
    },
    clear: () => {
      for (const { remove } of carriers.values()) remove()
    },
    refuse: (socket) => {
      const carrier = carriers.get(socket)
      if (carrier?.isProven === false) carrier.remove()
    },
  }
}
