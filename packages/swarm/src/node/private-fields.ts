// The private members of Node, Bun and Deno that this package uses. SECURITY.md says what happens without each.

import type { Server, TLSSocket } from 'node:tls'

/** Reads a member by its name, or by the description of its symbol. */
function memberOf(holder: unknown, name: string): unknown {
  const object = Object(holder) as object
  const symbol = Object.getOwnPropertySymbols(object).find(({ description }) => description === name)
  return Reflect.get(object, symbol ?? name)
}

const STREAM_PATH =
  'bun' in process.versions
    ? ['kupgraded']
    : 'deno' in process.versions
      ? ['ssl', '_parent', 'kJSStreamOwner', 'stream']
      : ['_handle', '_parentWrap', 'stream']

/** Returns the stream that carries a TLS socket, if that stream is no `net.Socket`. */
export const underlyingStreamOf = (socket: TLSSocket): unknown => STREAM_PATH.reduce<unknown>(memberOf, socket)

/**
 * Makes a TLS server of Bun accept plain connections, as that of Node does. Otherwise Bun starts each handshake before
 * the event `connection`. Returns false if that is not possible.
 */
export function deferHandshakes(server: Server): boolean {
  if (!('bun' in process.versions)) return true
  const key = Symbol.for('::buntls::')
  return !server.listening && key in server && Reflect.set(server, key, undefined)
}
