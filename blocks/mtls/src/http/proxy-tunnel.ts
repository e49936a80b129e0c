// Reaches a server through a forward proxy: it opens a tunnel with `CONNECT`, and starts TLS inside it.

import type * as Http from 'node:http'
import type * as Https from 'node:https'
import { isIP, type Socket } from 'node:net'
import { addAbortSignal, Duplex } from 'node:stream'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import type { ProxyAddress } from './proxy-variables.ts'
import { mockableRequestOnOwnRoute } from './replaced-agents.ts'

/** Loads Node's module for the URL's scheme. An `import` of `node:http` would also load all of `fetch`. */
export const httpModuleFor = ({ protocol }: URL): typeof Http | typeof Https =>
  protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http')

/** Returns the TLS options that name a server. An IP address is verified, but is not sent as the server name. */
function serverNameOptions(hostname: string): { readonly host: string; readonly servername: string } {
  const host = hostname.replace(/^\[|\]$/g, '')
  return { host, servername: isIP(host) === 0 ? host : '' }
}

/** A proxy's answer to `CONNECT` with another status than 200. */
export class ProxyRefusal extends Error {
  readonly status: number
  /** Such as `PROXY_STATUS_407`. Error messages quote the code of their cause, and not its message. */
  readonly code: string
  /** Some proxies answer a wrong password with 401 instead of 407. */
  readonly needsLogin: boolean

  constructor(status: number) {
    const needsLogin = status === 401 || status === 407
    const remedy = needsLogin ? '; give the right user and password in its URL' : ''
    super(`the proxy answered CONNECT with HTTP ${status}${remedy}`)
    this.status = status
    this.code = `PROXY_STATUS_${status}`
    this.needsLogin = needsLogin
  }
}

/**
 * Opens a TCP connection to a server through a proxy, with `CONNECT`.
 *
 * @param signal - Closes the connection, also after it has opened.
 * @throws {@link ProxyRefusal}, or the error of the connection to the proxy.
 */
export async function openProxyTunnel(
  proxy: ProxyAddress,
  host: string,
  port: number,
  signal: AbortSignal,
): Promise<Socket> {
  const url = new URL(proxy.origin)
  const path = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`
  const headers = { ...proxy.headers, host: path }
  return await new Promise((resolve, reject) => {
    mockableRequestOnOwnRoute({ ...serverNameOptions(url.hostname), method: 'CONNECT', path, headers, signal }, url)
      .on('error', reject)
      .on('connect', ({ statusCode = 0 }, socket, head) => {
        // An abort destroys the socket with an error, which would end the process without a listener.
        addAbortSignal(signal, socket).on('error', () => undefined)
        if (statusCode === 200) {
          // `head` has the server's first bytes, if they have arrived together with the proxy's answer.
          socket.unshift(head)
          resolve(socket)
        } else {
          socket.destroy()
          reject(new ProxyRefusal(statusCode))
        }
      })
      .end()
  })
}

/**
 * Starts TLS with the server at the other end of a proxy tunnel.
 *
 * TLS gets a plain stream, and not the socket. Node fails a request with `ECONNRESET` if the socket below it has
 * unread bytes, which it takes for a forged response. On a new connection these bytes are the server's TLS handshake.
 */
export function startTlsInTunnel(socket: Socket, host: string, options: ConnectionOptions): TLSSocket {
  const stream = new Duplex({
    read: () => socket.resume(),
    write: (chunk: Buffer, _encoding, done) => socket.write(chunk, done),
    final: (done) => socket.end(done),
  })
  socket.on('data', (chunk) => stream.push(chunk) || socket.pause())
  socket.on('end', () => stream.push(null)).on('error', (error) => stream.destroy(error))
  return process
    .getBuiltinModule('node:tls')
    .connect({ ...serverNameOptions(host), ...options, socket: stream })
    .once('close', () => socket.destroy())
}
