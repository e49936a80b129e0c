import { isIPv6 } from 'node:net'
import type { ListenAddress } from '@leastwise/identity/node'
import { ClusterError } from '../errors.ts'
import { checkArgument } from './options.ts'

export type Address = ListenAddress

/**
 * Accepts the same hosts as `parseManagerAddress` of `@leastwise/swarm`. That package loads too slowly for most
 * commands.
 */
const SHAPE =
  /^\s*(?:\[([0-9A-Fa-f:.]{2,45}(?:%[0-9A-Za-z._~-]{1,32})?)\]|([\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]{0,253})):(\d{1,5})\s*$/u

/**
 * Parses `host:port`, `192.0.2.1:port` or `[2001:db8::1]:port`. Whitespace around it, as in a file, is ignored. Port 0
 * lets the system choose.
 */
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

// Limit (Connections to a manager): length of a manager's URL | $ characters | `ADDRESS_INVALID`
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
