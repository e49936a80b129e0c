// Some releases of Node leak memory for each TLS client that has a certificate. This file warns a server that runs on
// one.

import { emitWarning } from '@leastwise/base/node'

/** These releases call `getPeerX509Certificate` for each verified client, and never free the client's issuers. */
const LEAKING_NODE = '26.8.'
/** A short program loses too little to be worth a warning. */
const CLIENTS_BEFORE_WARNING = 100

/**
 * Creates a function that takes the number of a server's verified clients. It warns once if the runtime leaks memory
 * for each of them.
 */
export function createLeakWarning(versions: { readonly node: string }): (clients: number) => void {
  // Bun and Deno report a version of Node too.
  let isPending = versions.node.startsWith(LEAKING_NODE) && !('bun' in versions || 'deno' in versions)
  return (clients) => {
    if (!isPending || clients < CLIENTS_BEFORE_WARNING) return
    isPending = false
    emitWarning(`Node v${versions.node} leaks about 4 KB of memory for each TLS client of this server; update Node`)
  }
}
