import { isIPv6 } from 'node:net'
import type { ListenAddress } from '@leastwise/identity/node'
import { ClusterError } from '../errors.ts'
import { checkArgument } from './options.ts'

export type Address = ListenAddress

/** Hosts as `parseManagerAddress` of `@leastwise/swarm` takes them, which most commands have no time to load. */
const SHAPE =
  /^\s*(?:\[([0-9A-Fa-f:.]{2,45}(?:%[0-9A-Za-z._~-]{1,32})?)\]|([\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]{0,253})):(\d{1,5})\s*$/u

/** `host:port`, `192.0.2.1:port` or `[2001:db8::1]:port`, as it stands in a file. Port 0 lets the system choose. */
export function parseAddress(text: string): Address {
  const [, bracketed, plain, digits] = SHAPE.exec(text) ?? []
  const host = bracketed ?? plain?.replace(/\.$/, '')
  const port = Number(digits)
  if (host === undefined || port > 65_535 || (bracketed !== undefined && !isIPv6(bracketed))) {
    throw new ClusterError(
      'ADDRESS_INVALID',
      'the address is not HOST:PORT; give a port up to 65535, and put an IPv6 host into square brackets',
    )
  }
  return { host, port }
}

export function formatAddress(address: Address): string {
  checkArgument('formatAddress', 'address', address, 'an address { host, port }')
  const { host, port } = address
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
