// Enforces a `minVersion` that the context of a connection lacks. A handshake takes the highest version that both sides
// have, so its result shows whether the limit can be met.

import type { TLSSocket } from 'node:tls'

/** From the oldest to the newest. */
const VERSIONS: readonly unknown[] = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3']

/** Whether {@link endBelowVersion} can enforce this value. It relies on Node's own sockets, which Bun does not have. */
export const canEnforceVersion = (minVersion: unknown): minVersion is string =>
  VERSIONS.includes(minVersion) && !('bun' in process.versions)

/** Ends the connection before it carries data, if its handshake gives an older version. */
export function endBelowVersion(socket: TLSSocket, minVersion: string): void {
  const emit = socket.emit.bind(socket)
  // A listener could not stop the event, and the driver would take the ended connection for an established one.
  socket.emit = (event: string, ...values: unknown[]): boolean => {
    if (event !== 'secure') return emit(event, ...values)
    const version = socket.getProtocol()
    if (VERSIONS.indexOf(version) >= VERSIONS.indexOf(minVersion)) return emit(event, ...values)
    const message = `identity.tls: the server has chosen ${version}, but minVersion is ${minVersion}; update the server`
    socket.destroy(Object.assign(new Error(message), { code: 'EPROTO' }))
    return false
  }
}
