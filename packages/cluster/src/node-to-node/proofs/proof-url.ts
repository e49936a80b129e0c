/** The two parts of a URL that a proof covers. Both are normalized. */
export interface ProofTarget {
  /** The URL without its query. */
  readonly resource: string
  /** The query without its question mark. */
  readonly query: string
}

const UNRESERVED_CHARACTER_PATTERN = /^[\w.~-]$/
/** Matches a percent-encoded byte, or a character that only some clients percent-encode. */
const CHARACTERS_TO_NORMALIZE = /%[\dA-Fa-f]{2}|["'<>[\]^`{|}]/g

function normalizeCharacter(found: string): string {
  if (found.length === 1) return `%${found.charCodeAt(0).toString(16).toUpperCase()}`
  const character = String.fromCharCode(Number.parseInt(found.slice(1), 16))
  return UNRESERVED_CHARACTER_PATTERN.test(character) ? character : found.toUpperCase()
}

/**
 * Splits a request target into path and query, and normalizes the percent-encoding (RFC 3986, section 6.2.2). Dot
 * segments, double slashes and encoded slashes are not changed. A router treats `/admin/../jobs` as a path below
 * `/admin`, so a proof for `/jobs` must not match that path.
 */
export function parseProofTarget(base: string, pathAndQuery: string): ProofTarget {
  const normal = pathAndQuery.replace(CHARACTERS_TO_NORMALIZE, normalizeCharacter)
  const mark = normal.indexOf('?')
  return mark < 0
    ? { resource: base + normal, query: '' }
    : { resource: base + normal.slice(0, mark), query: normal.slice(mark + 1) }
}

/**
 * Parses an HTTP or WebSocket URL, and returns null for any other string. A WebSocket URL is converted to an HTTP URL,
 * because a WebSocket begins with an HTTP request.
 */
function parseHttpUrl(given: URL | string): URL | null {
  const text = String(given).replace(/^ws(s?):/i, 'http$1:')
  const url = URL.canParse(text) ? new URL(text) : null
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
