import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { onTestFinished, vi } from 'vitest'

const VARIABLES = ['all_proxy', 'http_proxy', 'https_proxy', 'no_proxy']

/** Replaces the proxy variables of the machine by these, until the test ends. */
export function setProxyVariables(variables: Readonly<Record<string, string>> = {}): void {
  for (const name of VARIABLES) vi.stubEnv(name, undefined).stubEnv(name.toUpperCase(), undefined)
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  onTestFinished(() => {
    vi.unstubAllEnvs()
  })
}

/** Lets a server listen on loopback until the test ends, and returns `HOST:PORT`. */
export async function listenForTest(server: Server): Promise<string> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => sockets.add(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A CONNECT proxy for targets on loopback. It answers with `status`, and opens the connection only for 200. */
export async function startForwardProxy(status = 200): Promise<{ host: string; requests: IncomingMessage[] }> {
  const requests: IncomingMessage[] = []
  const server = createServer().on('connect', (request, socket) => {
    requests.push(request)
    socket.write(`HTTP/1.1 ${status} Status\r\n\r\n`)
    if (status !== 200) return
    const target = connect(Number(request.url?.split(':')[1]), '127.0.0.1').on('error', () => socket.destroy())
    socket.pipe(target).pipe(socket)
    socket.once('close', () => target.destroy())
  })
  return { host: await listenForTest(server), requests }
}
