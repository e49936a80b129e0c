// Keeps a server from listening on an address that the internet can reach, unless the application asks for that by
// name.

import { lookup } from 'node:dns/promises'
import type { AddressInfo, Server } from 'node:net'
import { optional, type Rules, readOptions, STRING, WHOLE_NUMBER } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { dangerouslyExposeManagerToTheInternet, type ListenAddress } from '@leastwise/mtls/listen-address.ts'
import { classifyAddress, isClosedAddress } from '../../bind-guard/classify.ts'

const LISTEN_ADDRESS: Rules<ListenAddress> = { host: STRING, port: optional(WHOLE_NUMBER) }

const isExposed = (address: string): boolean => {
  const kind = classifyAddress(address)
  // An address that cannot be parsed counts as exposed.
  return kind === null || !isClosedAddress(kind)
}

async function addressOf(host: string): Promise<string> {
  // The operating system treats an empty host as all addresses.
  if (host === '') return '::'
  if (classifyAddress(host) !== null) return host
  try {
    return (await lookup(host)).address
  } catch (cause) {
    throw new IdentityError('ADDRESS_UNKNOWN', 'the host name to listen on has no address; name an address', { cause })
  }
}

/**
 * Resolves the host to listen on, and refuses a public or wildcard address. It also refuses an address that it cannot
 * classify.
 *
 * @param where - As for {@link guardedListen}.
 * @returns The resolved IP address. Listen on this address, because a second DNS lookup could give another one.
 * @throws {@link IdentityError} `ADDRESS_EXPOSED`, or `ADDRESS_UNKNOWN` if the name does not resolve.
 */
export async function guardAddress(where: ListenAddress): Promise<string> {
  const { host, [dangerouslyExposeManagerToTheInternet]: mayExpose } = readOptions(
    'the address to listen on',
    where,
    LISTEN_ADDRESS,
  )
  const address = await addressOf(host)
  if (mayExpose !== true && isExposed(address)) {
    throw new IdentityError(
      'ADDRESS_EXPOSED',
      'a manager does not listen on a public address or on all addresses at once; name a private address, or set the symbol dangerouslyExposeManagerToTheInternet',
    )
  }
  return address
}

/**
 * Starts a server on an address that cannot be reached from the internet. Loopback, private (RFC 1918, RFC 4193, RFC
 * 6598) and link-local addresses are allowed.
 *
 * @param server - A server of `node:net`, `node:tls` or `node:http2` that is not listening yet.
 * @returns The address on which the server listens.
 * @throws {@link IdentityError} `ADDRESS_EXPOSED` or `ADDRESS_UNKNOWN`, before the server listens. Errors of the
 *   operating system are passed on.
 */
export async function guardedListen(server: Server, where: ListenAddress): Promise<AddressInfo> {
  const { port } = where
  const host = await guardAddress(where)
  return await new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port }, () => {
      server.off('error', reject)
      resolve(server.address() as AddressInfo)
    })
  })
}

/**
 * Whether a connection has arrived on an address that {@link guardedListen} would refuse. Use it as a check for servers
 * that the application has started itself.
 *
 * @param localAddress - The `localAddress` of the connection's socket.
 */
export const isExposedConnection = (localAddress: string | undefined): boolean =>
  localAddress === undefined || isExposed(localAddress)
