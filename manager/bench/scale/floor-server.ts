import { createSecureServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { createServer } from 'node:tls'

/** Bytes of an answer to a heartbeat, with all that HTTP/2 adds to it. */
const ANSWER = Buffer.alloc(61)

const identity = JSON.parse(process.env['BENCH_TLS'] ?? '{}') as { readonly key: string; readonly cert: string }

/** Asks for a certificate as a manager does, which judges it itself. */
const options = { ...identity, requestCert: true, rejectUnauthorized: false }

/** Answers each heartbeat, leaves other calls open, and does nothing else. */
const servers = {
  http2: () =>
    createSecureServer(options).on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
      if (!path.endsWith('/Heartbeat')) {
        stream.on('error', () => undefined).on('data', () => undefined)
        stream.respond({ ':status': 200, 'content-type': 'application/grpc' })
        stream.write(Buffer.alloc(50))
        return
      }
      stream
        .on('error', () => undefined)
        .on('data', () => undefined)
        .once('end', () => {
          stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
          stream.once('wantTrailers', () => {
            stream.sendTrailers({ 'grpc-status': '0' })
          })
          stream.end(Buffer.alloc(13))
        })
    }),
  tls: () =>
    createServer(options, (socket) => {
      socket.on('error', () => undefined).on('data', () => socket.write(ANSWER))
    }),
} satisfies Readonly<Record<string, () => Server>>

const server = servers[process.argv[2] as keyof typeof servers]()
server.listen(0, '127.0.0.1', () => {
  process.send!((server.address() as AddressInfo).port)
})
process.once('disconnect', () => process.exit())
