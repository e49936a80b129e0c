import { networkInterfaces } from 'node:os'
import { classifyAddress } from '@leastwise/identity'
import { ClusterError } from '../../errors.ts'
import { type Address, formatAddress, parseAddress } from '../../system/address.ts'

/** Where nodes find a manager. */
export interface Advertised {
  /** For nodes that talk to it: of all interfaces at once, each is told the one that it came in by. */
  readonly here: string
  /** For nodes that talk to other managers. */
  readonly elsewhere: string
}

const isEverywhere = (host: string): boolean => classifyAddress(host) === 'unspecified'

/** Reads the address that a manager is told to advertise. Nodes keep it, so it has to be one that they can dial. */
export function parseAdvertised(text: string): Address {
  const address = parseAddress(text)
  if (address.port !== 0 && !isEverywhere(address.host) && classifyAddress(address.host) !== 'multicast') return address
  throw new ClusterError(
    'ADDRESS_INVALID',
    `no node can dial the advertised address ${formatAddress(address)}; give the host and port by which nodes reach this manager, or leave the option out`,
  )
}

/** The first address of this machine that others can dial; loopback on one without a network. */
function ownHost(interfaces: ReturnType<typeof networkInterfaces>): string {
  const reachable = Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .filter(({ address, internal }) => !internal && classifyAddress(address) !== 'link-local')
  const [best] = [...reachable.filter(({ family }) => family === 'IPv4'), ...reachable]
  return best?.address ?? '127.0.0.1'
}

/** What a manager says of itself. Neither all interfaces at once nor port 0 is an address that anybody can dial. */
export function advertisedAt(wanted: Address, boundPort: number, interfaces = networkInterfaces()): Advertised {
  const port = wanted.port === 0 ? boundPort : wanted.port
  const here = formatAddress({ host: wanted.host, port })
  return { here, elsewhere: isEverywhere(wanted.host) ? formatAddress({ host: ownHost(interfaces), port }) : here }
}
