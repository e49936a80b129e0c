import { once } from 'node:events'
import { get, type RequestOptions } from 'node:https'
import type { AddressInfo, Server, Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** Listens on loopback until the end of the test, and returns the port. */
export async function listen(server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

export const respond = (_: unknown, response: { readonly end: () => unknown }): void => {
  response.end()
}

/** Whether an HTTPS request gets the status 200. */
export const isServed = async (port: number, options: RequestOptions): Promise<boolean> =>
  await new Promise((resolve, reject) => {
    const request = get({ agent: false, ...options, host: '127.0.0.1', port })
    request.on('response', (response) => resolve(response.resume().statusCode === 200)).on('error', reject)
  })
