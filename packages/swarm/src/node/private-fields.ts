// The private members of Node that this package uses. SECURITY.md says what happens without each.

import type { TLSSocket } from 'node:tls'

/** Returns the stream that carries a TLS socket, if that stream is no `net.Socket`. */
export function underlyingStreamOf(socket: TLSSocket): unknown {
  const handle = Reflect.get(socket, '_handle') as Readonly<Record<string, { readonly stream?: unknown }>> | null
  return handle?.['_parentWrap']?.stream
}
