// The private members of Connect that this package uses.
// docs/contributing/audit.md says what happens without each.

import type { ClientHttp2Session } from 'node:http2'
import type { Http2SessionManager } from '@connectrpc/connect-node'

/** Returns the connection after `connect` has succeeded. No public member shows it before its first call. */
export const connectionOf = (manager: Http2SessionManager): ClientHttp2Session | undefined =>
  (Reflect.get(manager, 's') as { readonly conn?: ClientHttp2Session }).conn
