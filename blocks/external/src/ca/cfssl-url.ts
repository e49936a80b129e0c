import { isDnsName } from '@leastwise/identity/certificate/names/certified-names.ts'
import { parseIpAddress } from '@leastwise/identity/certificate/names/ip-address.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'

declare const cfsslUrl: unique symbol

/** The validated URL of an external CA's signing endpoint. {@link parseCfsslUrl} returns it. */
export type CfsslUrl = string & { readonly [cfsslUrl]: true }

/** The maximum length of an external CA's URL. It allows the longest host name (253 characters) and a path. */
export const MAX_URL_LENGTH = 1024

// The URL has a host, an optional port and a path. The host is a name, an IPv4 address, or an IPv6 address in brackets.
// A user, a query and a fragment are refused, because a password in a URL would end up in logs.
const URL_SHAPE = /^https:\/\/([a-z0-9.-]+|\[[0-9a-f:.]+\])(?::([1-9][0-9]{0,4}))?(?:\/[\w.~%-]*)*$/u
const MAX_PORT = 65_535
// A URL parser reads a host with this ending as an IPv4 address, and accepts several spellings of it. See "ends in a
// number" in the URL standard.
const NUMBER = /(?:^|\.)(?:[0-9]+|0x[0-9a-f]*)$/u

/** Whether the text is a host name, an IPv4 address in canonical form, or an IPv6 address in brackets. */
function isHost(text: string): boolean {
  if (text.startsWith('[')) return parseIpAddress(text.slice(1, -1))?.version === 6
  return NUMBER.test(text) ? parseIpAddress(text)?.version === 4 : isDnsName(text)
}

/**
 * Validates the URL of an external CA's signing endpoint. As in Docker Swarm, no path is appended to it. It is usually
 * `https://HOST:PORT/api/v1/cfssl/sign`, or `…/authsign` if requests carry a token.
 *
 * @throws {@link IdentityError} `EXTERNAL_CA_URL_INVALID` if it is not `https` with a lower-case host, an optional port
 *   and a plain path.
 */
export function parseCfsslUrl(text: string): CfsslUrl {
  const [, host = '', port = MAX_PORT] = (text.length > MAX_URL_LENGTH ? null : URL_SHAPE.exec(text)) ?? []
  if (!isHost(host) || Number(port) > MAX_PORT) {
    throw new IdentityError(
      'EXTERNAL_CA_URL_INVALID',
      'the URL of an external CA must be https, with only a host, a port and a path; give the full URL of its signing endpoint',
    )
  }
  return text as CfsslUrl
}

/** Whether the URL ends in `/authsign`, the endpoint that needs an authentication token with each request. */
export const wantsToken = (url: CfsslUrl): boolean => url.endsWith('/authsign')
