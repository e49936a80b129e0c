import type { Http2SecureServer } from 'node:http2'
import type { TLSSocket } from 'node:tls'

/**
 * Serves HTTP/2 to clients that negotiate no protocol (ALPN).
 *
 * A stock Docker engine offers `h2` only until its first certificate renewal. After that, it offers no protocol. A
 * server that requires ALPN would permanently lose each such node at its next reconnect. Clients that offer another
 * protocol are still refused.
 */
export function acceptHttp2WithoutAlpn(server: Http2SecureServer): void {
  server.on('unknownProtocol', (socket: TLSSocket) => {
    if (typeof socket.alpnProtocol === 'string') {
      socket.destroy()
      return
    }
    // The HTTP/2 server reads `alpnProtocol` to choose the protocol. A handshake with ALPN would have set the same
    // value.
    socket.alpnProtocol = 'h2'
    server.emit('secureConnection', socket)
  })
}
