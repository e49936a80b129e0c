import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'

/** A line to a server on loopback. A test can change its fields at any time. */
export interface DatabaseLine {
  readonly url: string
  /** The port to which new connections go. */
  port: number
  /** `silent` drops all bytes and keeps the connections open. `cut` closes them. */
  state: 'cut' | 'open' | 'silent'
  /** The delay of each piece of data, in each direction. */
  delayMs: number
  /** If set, the server's data passes in pieces of this size, each after `delayMs`. */
  pieceBytes: number
  /** The number of connections that the client has not closed. */
  readonly clients: () => number
}

export async function openLine(databaseUrl: string): Promise<DatabaseLine> {
  const url = new URL(databaseUrl)
  const clients = new Set<Socket>()
  const carry = async (from: Socket, onto: Socket): Promise<void> => {
    for await (const data of from as AsyncIterable<Buffer>) {
      if (line.state === 'cut') return
      for (let at = 0; at < data.length && line.state === 'open'; at += line.pieceBytes) {
        if (line.delayMs > 0) await pause(line.delayMs)
        onto.write(data.subarray(at, at + line.pieceBytes))
      }
    }
  }
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: line.port, host: '127.0.0.1', noDelay: true })
    const end = (): void => {
      clients.delete(near)
      for (const socket of [near, far]) socket.destroy()
    }
    clients.add(near)
    for (const socket of [near, far]) socket.on('error', end)
    carry(near, far).then(end, end)
    carry(far, near).then(end, end)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of clients) socket.destroy()
    server.close()
  })
  const port = Number(url.port)
  url.port = String((server.address() as AddressInfo).port)
  const line: DatabaseLine = {
    url: url.href,
    port,
    state: 'open',
    delayMs: 0,
    pieceBytes: 2 ** 30,
    clients: () => clients.size,
  }
  return line
}
