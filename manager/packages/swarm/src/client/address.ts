import { SwarmError } from '../errors.ts'

/** The host and port at which a manager listens. */
export interface ManagerAddress {
  /**
   * A host name, an IPv4 address, or an IPv6 address without brackets. A link-local address includes its zone, as in
   * `fe80::1%eth0`.
   */
  readonly host: string
  readonly port: number
}

/**
 * Accepts the host names that occur in practice, not only valid DNS names. Compose uses underscores, Kubernetes adds a
 * trailing dot, and mDNS allows letters of all languages.
 */
const HOST_AND_PORT_PATTERN =
  /^(?:\[([0-9A-Fa-f:.]{2,45}(?:%[0-9A-Za-z._~-]{1,32})?)\]|([\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]{0,253})):([1-9][0-9]{0,4})$/u

/**
 * Parses `host:port` or `[ipv6]:port`.
 *
 * @throws {@link SwarmError} `ADDRESS_MALFORMED` for anything else.
 */
export function parseManagerAddress(text: string): ManagerAddress {
  const [, ipv6, name, digits] = HOST_AND_PORT_PATTERN.exec(text) ?? []
  // Only DNS uses the trailing dot of a fully qualified name. TLS and the hosts file do not accept it.
  const host = ipv6 ?? name?.replace(/\.$/, '')
  const port = Number(digits)
  if (host === undefined || port > 65_535)
    throw new SwarmError(
      'ADDRESS_MALFORMED',
      'the address of the manager is not HOST:PORT; write it as 192.0.2.1:2377 or [2001:db8::1]:2377',
    )
  return { host, port }
}

/** Formats an address in the form that {@link parseManagerAddress} accepts. */
export function formatManagerAddress({ host, port }: ManagerAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Stands for the address of a peer that is reached through the application's streams. */
export const STREAM_ADDRESS = 'stream'

/** Whether a manager's address is a URL. Such a manager is reached through a WebSocket. */
export const isManagerUrl = (address: string): boolean => /^https?:\/\//i.test(address)

/**
 * Validates the URL of a manager, and returns it.
 *
 * @throws {@link SwarmError} `ADDRESS_MALFORMED`
 */
export function checkManagerUrl(url: string): string {
  if (/^https?:\/\/[^\s?#@\\/][^\s?#@\\]*$/.test(url) && URL.canParse(url)) return url
  throw new SwarmError(
    'ADDRESS_MALFORMED',
    'the URL of the manager is not valid; write it as https://HOST/PATH, without user, query or fragment',
  )
}
