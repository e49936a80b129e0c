// Our TLS server accepts connections, and injects them: it hands them to the application's gRPC server. At its
// shutdown, gRPC closes those connections itself. This file adds two things: new connections are refused from then on,
// and the callback of `tryShutdown` waits until the open ones have closed.

import type { Server, TLSSocket } from 'node:tls'

// An endless stream must not block a shutdown. Docker kills a process 10 seconds after its stop signal.
// Limit: time for which `serveGrpc` delays the callback of `tryShutdown`. Beyond it: the calls go on.
const SHUTDOWN_WAIT_MS = 5000

interface GrpcShutdown {
  tryShutdown?: (done: (error?: Error) => void) => void
  forceShutdown?: () => void
}

/** Waits until these connections have closed, or the time is over. */
async function waitForClose(sockets: readonly TLSSocket[]): Promise<void> {
  const closed = Promise.all(sockets.map(async (socket) => await new Promise((done) => socket.once('close', done))))
  let timer: NodeJS.Timeout | undefined
  await Promise.race([closed, new Promise((done) => (timer = setTimeout(done, SHUTDOWN_WAIT_MS)))])
  clearTimeout(timer)
}

/**
 * Applies the shutdown of a gRPC server to the connections of `server`. gRPC does not wait for the calls of injected
 * connections, and goes on to accept new ones. The application still closes `server`, because a second `close` would
 * give it an error.
 */
export function followShutdown(service: GrpcShutdown, server: Server): void {
  const { tryShutdown, forceShutdown } = service
  if (tryShutdown === undefined || forceShutdown === undefined) return
  const openSockets = new Set<TLSSocket>()
  let isShutDown = false
  // A server that listens again accepts connections again.
  server.on('listening', () => {
    isShutDown = false
  })
  server.on('secureConnection', (socket) => {
    if (isShutDown) socket.destroy()
    else openSockets.add(socket.once('close', () => openSockets.delete(socket)))
  })
  service.tryShutdown = (done) => {
    isShutDown = true
    const closed = waitForClose([...openSockets])
    tryShutdown.call(service, (error) => void closed.then(() => done(error)))
  }
  service.forceShutdown = () => {
    isShutDown = true
    forceShutdown.call(service)
  }
}
