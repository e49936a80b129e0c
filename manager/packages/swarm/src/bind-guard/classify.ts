import { parseIpAddress } from '@leastwise/identity/certificate/names/ip-address.ts'

/**
 * The class of an IP address, which says from where the address can be reached. The classes follow the special-purpose
 * registries of RFC 6890.
 */
export type AddressClass =
  /** Reachable only from this machine: 127.0.0.0/8, ::1. */
  | 'loopback'
  /** A private IPv4 network (RFC 1918). */
  | 'private'
  /** A private IPv6 network (RFC 4193). */
  | 'unique-local'
  /** The address space for carrier-grade NAT (RFC 6598). */
  | 'shared'
  /** Reachable only on the local link (RFC 3927, and RFC 4291 section 2.5.6). */
  | 'link-local'
  /** The wildcard address, which stands for all addresses of the machine: 0.0.0.0, ::. */
  | 'unspecified'
  | 'multicast'
  /** Routable from the internet. Also every address that is in no other class. */
  | 'public'

const IPV4_MAPPED = [0, 0, 0, 0, 0, 0xffff] as const

/**
 * Returns the class of an IP address, such as `loopback`, `private` or `public`. An IPv4-mapped address
 * (`::ffff:10.0.0.1`) has the class of its IPv4 address. An IPv6 zone (`fe80::1%eth0`) is ignored.
 *
 * @param text - An IPv4 address as four decimal numbers without leading zeros, or an IPv6 address without brackets (RFC
 *   4291 section 2.2).
 * @returns `null` if the text is not an IP address, for example if it is a host name.
 */
export function classifyAddress(text: string): AddressClass | null {
  const address = parseIpAddress(text)
  if (address === null) return null
  if (address.version === 4) return classOfIpv4(address.groups)
  const { groups } = address
  if (IPV4_MAPPED.every((group, at) => groups[at] === group)) {
    const [high = 0, low = 0] = groups.slice(6)
    return classOfIpv4([high >> 8, high & 0xff, low >> 8, low & 0xff])
  }
  return classOfIpv6(groups)
}

function classOfIpv4([a = 0, b = 0, c = 0, d = 0]: readonly number[]): AddressClass {
  if (a === 127) return 'loopback'
  if (a === 10 || (a === 172 && b >= 16 && b < 32) || (a === 192 && b === 168)) return 'private'
  if (a === 100 && b >= 64 && b < 128) return 'shared'
  if (a === 169 && b === 254) return 'link-local'
  if (a === 0 && b === 0 && c === 0 && d === 0) return 'unspecified'
  return a >= 224 && a < 240 ? 'multicast' : 'public'
}

function classOfIpv6(groups: readonly number[]): AddressClass {
  const first = groups[0] ?? 0
  if (groups.slice(0, 7).every((group) => group === 0)) {
    if (groups[7] === 0) return 'unspecified'
    if (groups[7] === 1) return 'loopback'
  }
  if ((first & 0xfe00) === 0xfc00) return 'unique-local'
  if ((first & 0xffc0) === 0xfe80) return 'link-local'
  return first >> 8 === 0xff ? 'multicast' : 'public'
}

const CLOSED: ReadonlySet<AddressClass> = new Set(['loopback', 'private', 'unique-local', 'shared', 'link-local'])

/** Whether addresses of this class are reachable only from the same machine or a private network. */
export const isClosedAddress = (kind: AddressClass): boolean => CLOSED.has(kind)
