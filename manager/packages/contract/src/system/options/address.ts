import { isIPv6 } from 'node:net'
import type { ListenAddress } from '@leastwise/mtls/listen-address.ts'
import { ClusterError } from '../../errors.ts'
import { checkArgument } from './options.ts'

/** A host and a port. The address of a manager may also be a URL. */
export interface Address extends ListenAddress {
  /** Set for a manager that is reached through a WebSocket. `host` and `port` are then those of the URL. */
  readonly url?: string
}

/**
 * Accepts the same hosts as `parseManagerAddress` of `@leastwise/swarm`. That function is not imported, because loading
 * `@leastwise/swarm` would slow down most commands.
 */
const HOST_AND_PORT_PATTERN =
  /^\s*(?:\[([0-9A-Fa-f:.]{2,45}(?:%[0-9A-Za-z._~-]{1,32})?)\]|([\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]{0,253})):(\d{1,5})\s*$/u

/**
 * Parses `host:port`, `192.0.2.1:port` or `[2001:db8::1]:port`. Whitespace around it, as in a file, is ignored. Port 0
 * lets the system choose.
 */
export function parseHostAndPort(text: string): Address {
  const [, bracketed, plain, digits] = HOST_AND_PORT_PATTERN.exec(text) ?? []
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

/** Whether the text is meant as the URL of a manager. */
export const isUrl = (text: string): boolean => /^\s*https?:\/\//i.test(text)

/**
 * Parses `host:port`, `[ipv6]:port`, or the URL of a manager such as `https://app.example/leastwise`. Whitespace around
 * it is ignored.
 *
 * @throws ClusterError `ADDRESS_INVALID`
 */
export function parseAddress(text: string): Address {
  if (/^\s*wss?:\/\//i.test(text))
    throw new ClusterError(
      'ADDRESS_INVALID',
      'the URL of a manager is that of its application; write https:// for wss://, and http:// for ws://',
    )
  if (!isUrl(text)) return parseHostAndPort(text)
  const url = parseManagerUrl(text)
  const { hostname, port, protocol } = new URL(url)
  const defaultPort = protocol === 'https:' ? 443 : 80
  return { host: hostname.replace(/^\[|\]$/g, ''), port: port === '' ? defaultPort : Number(port), url }
}

export function formatAddress(address: Address): string {
  checkArgument('formatAddress', 'address', address, 'an address { host, port }')
  const { host, port, url } = address
  if (url !== undefined) return url
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

// Limit: length of a manager's URL. Allowed: `MAX_URL_CHARS` characters. Beyond it: `ADDRESS_INVALID`.
const MAX_URL_CHARS = 255

/**
 * Validates the URL of a manager, and returns its normal form. That form has no default port and no trailing slash. The
 * error does not repeat the URL, which may hold a password.
 */
export function parseManagerUrl(text: string): string {
  const url = /^\s*https?:\/\/[^\s?#@\\/][^\s?#@\\]*\s*$/i.test(text) ? URL.parse(text.trim()) : null
  const normal = url === null ? '' : url.origin + url.pathname.replace(/\/+$/, '')
  if (url === null || url.port === '0' || normal.length > MAX_URL_CHARS)
    throw new ClusterError(
      'ADDRESS_INVALID',
      `the URL of the manager is not valid; write it as https://HOST/PATH, without user, query or fragment, in at most ${MAX_URL_CHARS} characters`,
    )
  return normal
}
