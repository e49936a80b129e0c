/** The parts of a URL that a proof covers. */
export interface ProofTarget {
  readonly origin: string
  /** The URL without its query, in the form of {@link normalizeEncoding}. */
  readonly resource: string
  /** The query without its question mark. */
  readonly query: string
}

export const HTTP_METHOD_PATTERN = /^[A-Za-z-]{1,32}$/

const UNRESERVED_CHARACTER_PATTERN = /^[\w.~-]$/
/** Matches a percent-encoded byte, or a character that only some clients percent-encode. */
const CHARACTERS_TO_NORMALIZE = /%[\dA-Fa-f]{2}|["'<>[\]^`{|}]/g

function normalizeCharacter(found: string): string {
  if (found.length === 1) return `%${found.charCodeAt(0).toString(16).toUpperCase()}`
  const character = String.fromCharCode(Number.parseInt(found.slice(1), 16))
  return UNRESERVED_CHARACTER_PATTERN.test(character) ? character : found.toUpperCase()
}

/** Normalizes the percent-encoding (RFC 3986, section 6.2.2). The claims `htu` and `qsh` have this form. */
export const normalizeEncoding = (text: string): string => text.replace(CHARACTERS_TO_NORMALIZE, normalizeCharacter)

/** Splits a request target at its first question mark. */
export function splitTarget(pathAndQuery: string): { readonly path: string; readonly query: string } {
  const mark = pathAndQuery.indexOf('?')
  return mark < 0
    ? { path: pathAndQuery, query: '' }
    : { path: pathAndQuery.slice(0, mark), query: pathAndQuery.slice(mark + 1) }
}

function parseProofTarget(origin: string, pathAndQuery: string): ProofTarget {
  const { path, query } = splitTarget(pathAndQuery)
  return { origin, resource: origin + normalizeEncoding(path), query }
}

/**
 * Matches a percent-encoded byte, or a character of a path that means the same when it is encoded. `/`, `\`, `;` and
 * `#` are missing, because servers treat them as delimiters only when they are not encoded.
 */
const PATH_CHARACTERS = /%[\dA-Fa-f]{2}|[!"$%&'()*+,:<=>@[\]^`{|}]/g
/** The same for a name or value in a query. A server cuts the query at `#`, so that character is missing. */
const PARAMETER_CHARACTERS = /%[\dA-Fa-f]{2}|[ !"$%'()*,/:;<=>?@[\\\]^`{|}]/g

/**
 * Returns the same text for all spellings of a path. nginx and Apache decode characters such as `@` and `:`, and Caddy
 * encodes others. Dot segments and double slashes are not changed. A router treats `/admin/../jobs` as a path below
 * `/admin`, so a proof for `/jobs` must not match that path.
 */
export const toCanonicalPath = (path: string): string => path.replace(PATH_CHARACTERS, normalizeCharacter)

const toCanonicalParameter = (text: string): string =>
  text.replaceAll('+', ' ').replace(PARAMETER_CHARACTERS, normalizeCharacter)

/**
 * Returns the same text for all spellings of a query. Next.js parses a query into an object and writes it again. That
 * changes the encoding, moves the values of one name together, and moves names that are array indexes to the front. Any
 * other change of order gives another text, because `sort[name]=1&sort[date]=1` depends on its order.
 *
 * `URLSearchParams` is not used, because it decodes all bytes that are not UTF-8 to the same character.
 */
export function toCanonicalQuery(query: string): string {
  if (query === '') return query
  const pairsByName = Object.create(null) as Record<string, string[]>
  for (const pair of query.split('&')) {
    if (pair === '') continue
    const [givenName = '', ...value] = pair.split('=')
    const name = toCanonicalParameter(givenName)
    ;(pairsByName[name] ??= []).push(`${name}=${toCanonicalParameter(value.join('='))}`)
  }
  return Object.values(pairsByName).flat().join('&')
}

/**
 * Parses an HTTP or WebSocket URL, and returns null for any other string. A WebSocket URL is converted to an HTTP URL,
 * because a WebSocket begins with an HTTP request.
 */
export function parseHttpUrl(given: URL | string): URL | null {
  const isParsed = given instanceof URL && given.protocol.startsWith('http')
  const url = isParsed ? given : URL.parse(String(given).replace(/^ws(s?):/i, 'http$1:'))
  return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : null
}

/** @throws TypeError unless the URL is an absolute HTTP or WebSocket URL. */
export function parseRequestUrl(call: string, given: URL | string): ProofTarget {
  const url = parseHttpUrl(given)
  if (url === null) throw new TypeError(`${call}: url has to be absolute, such as https://app.example/jobs`)
  return parseProofTarget(url.origin, url.pathname + url.search)
}

/**
 * Parses the option `origin`. Each returned string is an origin. If a proxy removes a path prefix, the string ends with
 * that prefix.
 *
 * @throws TypeError for a value that is not an HTTP URL, or that has credentials, a query or a fragment.
 */
export function parseOrigins(call: string, given: readonly string[] | string | undefined): readonly string[] {
  return [given ?? []].flat().map((text) => {
    const url = parseHttpUrl(text)
    if (url === null || url.href !== url.origin + url.pathname)
      throw new TypeError(`${call}: origin has to be a URL without a query, such as https://app.example`)
    return parseProofTarget(url.origin, url.pathname.replace(/\/$/, '')).resource
  })
}
