import { networkInterfaces } from 'node:os'
import { type Address, ClusterError, formatAddress, parseHostAndPort } from '@leastwise/contract'
import { classifyAddress } from '@leastwise/swarm/bind-guard/classify.ts'

/** The addresses at which nodes reach a manager. */
export interface AdvertisedAddresses {
  /**
   * The address for nodes that are connected to this manager. If this is the wildcard address, each node gets the
   * address through which that node connected.
   */
  readonly here: string
  /** The address for nodes that are connected to other managers. */
  readonly elsewhere: string
}

const isWildcardHost = (host: string): boolean => classifyAddress(host) === 'unspecified'

/**
 * Parses the address that a manager should advertise. Port 0 and the wildcard address are accepted, because
 * {@link chooseAdvertisedAddresses} replaces them.
 */
export function parseAdvertisedAddress(text: string): Address {
  const address = parseHostAndPort(text)
  if (classifyAddress(address.host) !== 'multicast') return address
  throw new ClusterError(
    'ADDRESS_INVALID',
    `no node can dial the advertised address ${formatAddress(address)}; give the host and port by which nodes reach this manager, or leave the option out`,
  )
}

/** Returns the address to advertise before its port is known. A wildcard stands for the host that the manager listens on. */
export const wantedAddressOf = (advertise: Address | null, listen: Address): Address =>
  advertise !== null && isWildcardHost(advertise.host) ? { ...advertise, host: listen.host } : (advertise ?? listen)

/** Returns the first address of this machine that other machines can connect to, or loopback if there is no network. */
function findReachableHost(interfaces: ReturnType<typeof networkInterfaces>): string {
  const reachable = Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .filter(({ address, internal }) => !internal && classifyAddress(address) !== 'link-local')
  const [best] = [...reachable.filter(({ family }) => family === 'IPv4'), ...reachable]
  return best?.address ?? '127.0.0.1'
}

/**
 * Returns the addresses that a manager advertises. Nodes cannot connect to port 0 or to the wildcard address. So port 0
 * is replaced by `boundPort`. In `elsewhere`, the wildcard address is replaced by an address of this machine.
 */
export function chooseAdvertisedAddresses(
  wanted: Address,
  boundPort: number,
  interfaces = networkInterfaces(),
): AdvertisedAddresses {
  const port = wanted.port === 0 ? boundPort : wanted.port
  const here = formatAddress({ host: wanted.host, port })
  return {
    here,
    elsewhere: isWildcardHost(wanted.host) ? formatAddress({ host: findReachableHost(interfaces), port }) : here,
  }
}
