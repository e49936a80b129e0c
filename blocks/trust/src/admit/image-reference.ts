/** The parts of an image reference, in canonical form. */
export interface ImageReference {
  /** The registry and the path, without tag and digest: `docker.io/library/nginx`, `registry.example:5000/shop/app`. */
  readonly name: string
  /** The tag, or `null` if the reference has only a digest. */
  readonly tag: string | null
  /** The SHA-256 digest in hex, or `null` if the reference has none. */
  readonly sha256: string | null
}

/** The canonical name of Docker Hub. */
export const HUB = 'docker.io'
const HUB_ALIASES: ReadonlySet<string> = new Set(['index.docker.io', 'registry-1.docker.io', 'registry.hub.docker.com'])
const MAX_REFERENCE_LENGTH = 512
const MAX_PORT = 65_535
const IPV6_GROUPS = 8
const REFERENCE = /^([^@\s]+?)(?::(\w[\w.-]{0,127}))?(?:@sha256:([0-9a-f]{64}))?$/
const PATH_PART = /^[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*$/
const HOST = /^(?:([a-z0-9-]+(?:\.[a-z0-9-]+)*)\.?|\[([0-9a-f:]+)\])(?::(\d{1,5}))?$/
const ENDS_IN_NUMBER = /(?:^|\.)(?:\d+|0x[0-9a-f]*)$/
const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/
const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?$/

/** Whether a canonical host is this machine. As in Docker, such a registry is contacted without TLS. */
export const isLoopback = (host: string): boolean => LOOPBACK.test(host)

/** Whether the first part of a name is a registry. Otherwise it is a namespace of Docker Hub. */
export const isHost = (part: string): boolean => /[.:]/.test(part) || part.toLowerCase() === 'localhost'

/** Returns an IPv6 address in the form of RFC 5952, or `null` if it is invalid. */
function canonicalIpv6(address: string): string | null {
  const [head = [], tail, ...more] = address.split('::').map((half) => (half === '' ? [] : half.split(':')))
  const zeros = tail === undefined ? [] : Array.from({ length: IPV6_GROUPS - head.length - tail.length }, () => '0')
  const groups = [...head, ...zeros, ...(tail ?? [])]
  if (more.length > 0 || groups.length !== IPV6_GROUPS || !groups.every((group) => /^.{1,4}$/.test(group))) return null
  const text = groups.map((group) => Number.parseInt(group, 16).toString(16)).join(':')
  const [longest] = [...text.matchAll(/(?:^|:)0(?::0)+(?::|$)/g)].sort(
    (one, other) => other[0].split('0').length - one[0].split('0').length,
  )
  if (longest === undefined) return `[${text}]`
  return `[${text.slice(0, longest.index)}::${text.slice(longest.index + longest[0].length)}]`
}

/** Returns the canonical form of a registry's host and port, or `null` if they are invalid. */
export function canonicalHost(text: string): string | null {
  const [, domain, ipv6, digits] = HOST.exec(text.toLowerCase()) ?? []
  const host = ipv6 === undefined ? (domain ?? null) : canonicalIpv6(ipv6)
  const port = digits === undefined ? null : Number(digits)
  if (host === null || port === 0 || (port ?? 0) > MAX_PORT) return null
  // Resolvers read `127.1` and `0x7f.0.0.1` as further spellings of an address.
  if (ENDS_IN_NUMBER.test(host) && !IPV4.test(host)) return null
  // A host without a dot needs its port, or it would be read as a namespace of Docker Hub.
  if (!isHost(host)) return port === null ? null : `${host}:${port}`
  if (port !== null && port !== (isLoopback(host) ? 80 : 443)) return `${host}:${port}`
  return HUB_ALIASES.has(host) ? HUB : host
}

/**
 * Parses an image reference as Docker does. All spellings of one image give the same name.
 *
 * The name has its registry in lower case, without a default port. A name without a registry is on Docker Hub. Without
 * tag and digest the tag is `latest`.
 *
 * @example
 * ```ts
 * import { parseImage } from 'leastwise/trust'
 *
 * assert.deepEqual(parseImage('nginx'), { name: 'docker.io/library/nginx', tag: 'latest', sha256: null })
 * ```
 *
 * @returns `null` if the text is not a valid reference.
 */
export function parseImage(text: string): ImageReference | null {
  const [, written, tag, sha256] = (text.length > MAX_REFERENCE_LENGTH ? null : REFERENCE.exec(text)) ?? []
  if (written === undefined) return null
  const [first = '', ...rest] = written.split('/')
  const [host, path] = rest.length > 0 && isHost(first) ? [canonicalHost(first), rest] : [HUB, [first, ...rest]]
  if (host === null || !path.every((part) => PATH_PART.test(part))) return null
  const name = [host, ...(host === HUB && path.length === 1 ? ['library'] : []), ...path].join('/')
  return { name, tag: tag ?? (sha256 === undefined ? 'latest' : null), sha256: sha256 ?? null }
}

/** Returns the name with its tag, or the name alone if only a digest was given. */
export const taggedName = ({ name, tag }: Pick<ImageReference, 'name' | 'tag'>): string =>
  tag === null ? name : `${name}:${tag}`

/** Returns the canonical `NAME:TAG` of a signed target, or `null` if the target's name does not have that form. */
export function canonicalTargetName(target: string): string | null {
  const image = parseImage(target)
  return image?.sha256 === null && target.endsWith(`:${image.tag}`) ? taggedName(image) : null
}
