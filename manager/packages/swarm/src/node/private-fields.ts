// The private members of Node, Bun and Deno that this package uses.
// docs/contributing/audit.md says what happens without each.

import type { Server } from 'node:tls'

/**
 * Makes a TLS server of Bun accept plain connections, as that of Node does. Otherwise Bun starts each handshake before
 * the event `connection`. Returns false if that is not possible.
 */
export function deferHandshakes(server: Server): boolean {
  if (!('bun' in process.versions)) return true
  const key = Symbol.for('::buntls::')
  return !server.listening && key in server && Reflect.set(server, key, undefined)
}
