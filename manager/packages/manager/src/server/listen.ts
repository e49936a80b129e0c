import { type AddressInfo, createServer, type Server } from 'node:net'
import { type Address, asError, ClusterError, errorCodeOf } from '@leastwise/contract'
import { guardAddress } from '@leastwise/swarm/node/bind-guard/bind-guard.ts'

/** Resolves the host name to an IP address. Throws if a manager may not listen on that address. */
async function resolveAllowedHost({ url: _url, ...where }: Address): Promise<string> {
  try {
    return await guardAddress(where)
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === 'ADDRESS_EXPOSED') {
      throw new ClusterError(
        'ADDRESS_REFUSED',
        'a manager does not listen where everybody can reach it; choose a loopback, private or link-local address, or say --dangerously-expose-manager-to-the-internet, in a program [dangerouslyExposeManagerToTheInternet]: true',
      )
    }
    if (code === 'ADDRESS_UNKNOWN')
      throw new ClusterError(
        'ADDRESS_REFUSED',
        `the host name ${where.host} has no address; correct it, or give an IP address`,
      )
    throw error
  }
}

/**
 * How many connections the operating system queues until they are accepted. The operating system also has its own
 * limit. The queue is long because all nodes may connect at once, and a client that finds the queue full retries only a
 * second later.
 */
const LISTEN_BACKLOG = 4096

/**
 * Makes the server listen. Throws a readable error if the operating system refuses the address, or if a manager must
 * not listen on that address.
 */
export async function listenOnAddress(server: Server, where: Address): Promise<AddressInfo> {
  const { port } = where
  const host = await resolveAllowedHost(where)
  return await new Promise((resolve, reject) => {
    server.once('error', (error) => {
      const code = errorCodeOf(error)
      if (code === 'EADDRINUSE')
        reject(
          new ClusterError(
            'ADDRESS_IN_USE',
            `port ${port} of ${host} is in use; stop the program that listens there, or choose another port`,
          ),
        )
      else if (code === 'EACCES' || code === 'EADDRNOTAVAIL' || code === 'EAI_AGAIN' || code === 'ENOTFOUND') {
        reject(
          new ClusterError(
            'ADDRESS_REFUSED',
            `this machine cannot listen on ${host}:${port} (${code}); choose ${code === 'EACCES' ? 'a port above 1023' : 'one of its own addresses'}`,
          ),
        )
      } else reject(asError(error))
    })
    // Without `exclusive`, the workers of node:cluster would share a port, and a cluster node could reach the manager
    // in any of those processes.
    server.listen({ port, host, backlog: LISTEN_BACKLOG, exclusive: true }, () => {
      resolve(server.address() as AddressInfo)
    })
  })
}

/**
 * Checks that the manager can listen on all its addresses at the same time. Call this function before creating anything
 * that would have to be removed after a failure.
 */
export async function checkAddressesAvailable([address, ...others]: readonly Address[]): Promise<void> {
  if (address === undefined) return
  const server = createServer()
  await listenOnAddress(server, address)
  try {
    await checkAddressesAvailable(others)
  } finally {
    await new Promise<void>((resolve) => {
      server.close(() => {
        resolve()
      })
    })
  }
}
