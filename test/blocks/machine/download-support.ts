import { createSecureServer } from 'node:http2'
import { createServer, type Server, type TlsOptions } from 'node:tls'
import * as undici from 'undici'
import { listenForTest } from '../../support/forward-proxy.ts'
import { codeOf } from './grpc-support.ts'

export const H2 = { allowH2: true }

export const overHttp2 = (options: TlsOptions): Server =>
  createSecureServer(options, (_request, response) => response.writeHead(200, { 'content-length': 9 }).write('part'))
export const withoutLength = (options: TlsOptions): Server =>
  createServer({ ...options, ALPNProtocols: ['http/1.1'] }, (socket) => {
    socket.on('error', () => undefined).once('data', () => socket.write('HTTP/1.1 200 OK\r\n\r\npart'))
  })

/** Begins a download. `result` is its body, or the code of its failure. */
export async function download(
  server: Server,
  dispatcher: undici.Agent,
): Promise<{ readonly result: Promise<string> }> {
  const response = await undici.fetch(`https://${await listenForTest(server)}`, { dispatcher })
  return { result: response.text().catch((error: unknown) => codeOf((error as Error).cause)) }
}
