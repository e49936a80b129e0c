import { once } from 'node:events'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { clientContextOptions, serverContextOptions } from 'leastwise/identity/node/parts'
import { manager, worker } from '../../../../test/mistakes/support/cluster.ts'
import { pass } from '../../../../test/mistakes/support/mistakes.ts'
import { listen } from '../../../../test/mistakes/support/network.ts'

/** Returns the server's end of a connection from the worker. */
export async function openConnection(): Promise<TLSSocket> {
  const server = createServer(serverContextOptions(manager.tls))
  connect({ ...clientContextOptions(worker.tls), host: '127.0.0.1', port: await listen(server) }).on('error', pass)
  return ((await once(server, 'secureConnection')) as [TLSSocket])[0]
}
