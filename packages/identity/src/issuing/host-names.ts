// The DNS names and IP addresses that a host certificate may have.

import { wrongArgument } from '@leastwise/base'
import { parseIpAddress } from '../address/parse.ts'
import { isDnsName } from '../certificate/certified-names.ts'

export type HostName =
  { readonly kind: 'dns'; readonly value: string } | { readonly kind: 'ip'; readonly value: Uint8Array<ArrayBuffer> }

/** So many names of the greatest length still fit into a certificate that our parser reads. */
// Limit: names in a host certificate. Beyond it: `TypeError`.
const MAX_HOSTS = 32

/** Docker and stock clients recognize a role or a node by its DNS name alone. Such a name ends in a role or an id. */
const NODE_NAME = /(?:^|\.)(?:swarm-(?:ca|manager|node|worker)|[0-9a-z]{25})$/u

/** The first match explains a malformed name. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^$/u, 'is empty; remove it'],
  [/\*/u, 'is a wildcard; list each name'],
  [/,/u, 'has a comma; give each name as an item of its own'],
  [/\s/u, 'has a space or a line break; remove it'],
  [/[/@]/u, 'is a URL or a network; give only the name or the address'],
  [/^\[|%/u, 'has brackets or an interface; give only the address'],
  [/^[^:]+:\d+$/u, 'has a port; remove it'],
  [/\.$/u, 'ends with a dot; remove it'],
  [/\P{ASCII}/u, 'is not ASCII; convert it to Punycode'],
  [/^[\d.]+$|:/u, 'is not an IP address; write it like 10.0.0.1 or fd00::1'],
]
const OTHER_MISTAKE =
  'is not a DNS name; use up to 253 characters, in labels of up to 63 letters, digits and inner hyphens'

function malformedHost(text: string, at: number): TypeError {
  // The text may be a token, or a URL with a password.
  return new TypeError(
    `hosts: item ${at + 1} ${MISTAKES.find(([pattern]) => pattern.test(text))?.[1] ?? OTHER_MISTAKE}`,
  )
}

function parseHost(host: unknown, at: number): HostName {
  if (typeof host !== 'string') throw wrongArgument(`hosts: item ${at + 1}`, 'a string', host)
  const address = host.includes('%') ? null : parseIpAddress(host)
  if (address !== null) {
    const bytes = address.version === 4 ? address.groups : address.groups.flatMap((group) => [group >> 8, group & 0xff])
    return { kind: 'ip', value: Uint8Array.from(bytes) }
  }
  if (!isDnsName(host)) throw malformedHost(host, at)
  const value = host.toLowerCase()
  if (NODE_NAME.test(value))
    throw new TypeError(`hosts: "${host}" could name a role or a node; add a domain such as .internal`)
  return { kind: 'dns', value }
}

/**
 * Parses the names of a grant, and returns each of them once.
 *
 * @throws TypeError for a malformed name, a wildcard, and the name of a role or a node.
 */
export function parseHosts(hosts: unknown): readonly HostName[] {
  if (!Array.isArray(hosts)) throw wrongArgument('hosts', 'an array of DNS names and IP addresses', hosts)
  if (hosts.length === 0 || hosts.length > MAX_HOSTS)
    throw new TypeError(`hosts has ${hosts.length} names; give 1 to ${MAX_HOSTS}`)
  return [...new Map(Array.from(hosts, parseHost).map((name) => [String(name.value), name])).values()]
}
