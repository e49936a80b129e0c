// Servers for the tests of each client that follows the variables of a forward proxy.
import { createServer as createPlainServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer, type ServerOptions } from 'node:https'
import { connect, createServer as createTcpServer } from 'node:net'
import { expect, onTestFinished } from 'vitest'
import { serverCertificate } from '../../../support/external-ca-support.ts'
import { listenForTest, setProxyVariables } from '../../../support/forward-proxy.ts'
import { testCluster } from '../../../support/test-authority.ts'

export const cluster = await testCluster({ now: Date.now() })
const identity = await serverCertificate(cluster)
export const ca = cluster.root.pem
export const sayHello: RequestListener = (_, response) => response.end('hello')

/** Starts a server that records its requests. With `tls: null` it speaks plain HTTP. */
export async function serve(answer: RequestListener, tls: ServerOptions | null = {}) {
  const seen: IncomingMessage[] = []
  const server = tls === null ? createPlainServer(answer) : createServer({ ...identity, ...tls }, answer)
  const host = await listenForTest(server.on('request', (request: IncomingMessage) => seen.push(request)))
  return { host, seen, origin: `${tls === null ? 'http' : 'https'}://${host}` }
}

/** Starts a server that only the proxy of `all_proxy` reaches. A firewall cuts or ignores each direct connection. */
export async function serveBehindProxy(answer: RequestListener, tls: ServerOptions | null = {}, firewall = 'cuts') {
  const server = await serve(answer, tls)
  const host = await listenForTest(createTcpServer((socket) => (firewall === 'cuts' ? socket.destroy() : socket)))
  const connects: IncomingMessage[] = []
  const proxy = createPlainServer().on('connect', (request, socket) => {
    connects.push(request)
    const target = connect(Number(new URL(server.origin).port), '127.0.0.1').on('error', () => socket.destroy())
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    socket.once('close', () => target.destroy())
    socket.pipe(target).pipe(socket)
  })
  setProxyVariables({ all_proxy: `http://al:p%40ss@${await listenForTest(proxy)}` })
  return { host, connects, seen: server.seen, origin: server.origin.replace(server.host, host) }
}

/** Like {@link serveBehindProxy}. Checks the headers of all requests at the end of the test. */
export async function serveAndCheckHeaders(answer: RequestListener, tls: ServerOptions | null = {}) {
  const { host, connects, seen, origin } = await serveBehindProxy(answer, tls)
  onTestFinished(() => {
    const ofServer = { 'user-agent': 'leastwise', host }
    const ofProxy = { ...ofServer, 'proxy-authorization': `Basic ${btoa('al:p@ss')}` }
    expect(seen.length).toBeGreaterThan(0)
    for (const { headers } of connects) expect(headers).toMatchObject(ofProxy)
    for (const { headers } of seen) expect(headers).toMatchObject(ofServer)
    for (const { headers } of seen) expect(headers).not.toHaveProperty('proxy-authorization')
  })
  return { host, origin, seen }
}
