import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

export interface LossyRelay {
  readonly port: number
  /**
   * Passes on the next request that contains `marker`, and drops all later answers on its connection. Returns a
   * function that cuts that connection.
   */
  readonly loseAnswerTo: (marker: string) => () => void
}

/** Relays connections to a port on loopback, until the test ends. */
export async function startLossyRelay(serverPort: number): Promise<LossyRelay> {
  const clients = new Set<Socket>()
  let awaitedMarker: string | null = null
  let deafClient: Socket | null = null
  const relay = createServer((client) => {
    const server = connect(serverPort, '127.0.0.1')
    clients.add(client)
    client.on('error', () => undefined).on('close', () => server.destroy())
    server.on('error', () => undefined).on('close', () => client.destroy())
    client.on('data', (request: Buffer) => {
      if (awaitedMarker !== null && request.includes(awaitedMarker)) [awaitedMarker, deafClient] = [null, client]
      server.write(request)
    })
    server.on('data', (answer) => {
      if (client !== deafClient) client.write(answer)
    })
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    relay.close()
    for (const client of clients) client.destroy()
  })
  return {
    port: (relay.address() as AddressInfo).port,
    loseAnswerTo: (marker) => {
      awaitedMarker = marker
      return () => void deafClient!.destroy()
    },
  }
}
