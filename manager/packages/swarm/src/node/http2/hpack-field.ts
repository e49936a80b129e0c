/**
 * The kind of a field in a request (RFC 9113 sections 8.2 and 8.3). Each allowed pseudo-header has its own bit. The
 * kind of an ordinary field is 0.
 */
export const HEADER_KIND = { wrong: -1, plain: 0, method: 1, scheme: 2, path: 4, authority: 8 } as const

/**
 * A validated header name. Each name is validated only once, because a peer can repeat a long name from the HPACK table
 * with a single byte.
 */
export interface ValidatedHeaderName {
  readonly name: string
  /** The {@link HEADER_KIND} that a field with this name has if the field's value is valid. */
  readonly namePart: number
}

/** One header field. Equal fields may share one object. */
export interface HeaderField extends ValidatedHeaderName {
  readonly value: string
  /** The kind of the field: a value of {@link HEADER_KIND}. */
  readonly part: number
  /** True if the sender asks that no intermediary indexes the field. */
  readonly isSensitive: boolean
}

const HEADER_NAME_PATTERN = /^[a-z\d!#$%&'*+.^_`|~-]+$/
const HEADER_VALUE_PATTERN = /^(?![\t ])[\t -~\x80-\xff]*(?<![\t ])$/
const PSEUDO_HEADERS = new Map<string, number>([
  [':method', HEADER_KIND.method],
  [':scheme', HEADER_KIND.scheme],
  [':path', HEADER_KIND.path],
  [':authority', HEADER_KIND.authority],
])
const CONNECTION_HEADERS = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade'])

export function validateHeaderName(name: string): ValidatedHeaderName {
  const isPlain = HEADER_NAME_PATTERN.test(name) && !CONNECTION_HEADERS.has(name)
  return { name, namePart: isPlain ? HEADER_KIND.plain : (PSEUDO_HEADERS.get(name) ?? HEADER_KIND.wrong) }
}

function headerKindOf({ name, namePart }: ValidatedHeaderName, value: string): number {
  if (!HEADER_VALUE_PATTERN.test(value)) return HEADER_KIND.wrong
  if (namePart !== HEADER_KIND.plain) return value === '' ? HEADER_KIND.wrong : namePart
  return name !== 'te' || value.toLowerCase() === 'trailers' ? HEADER_KIND.plain : HEADER_KIND.wrong
}

export const createHeaderField = (named: ValidatedHeaderName, value: string, isSensitive = false): HeaderField => ({
  name: named.name,
  namePart: named.namePart,
  value,
  part: headerKindOf(named, value),
  isSensitive,
})

const MAX_CACHED_FIELDS = 1024
const MAX_CACHED_FIELD_LENGTH = 256
const fieldCache = new Map<string, HeaderField>()

/** Returns a field for the table of a connection. Most connections have the same fields, so equal fields are shared. */
export function getCachedField(named: ValidatedHeaderName, value: string): HeaderField {
  const { name } = named
  if (name.length + value.length > MAX_CACHED_FIELD_LENGTH) return createHeaderField(named, value)
  const key = `${name} ${value}`
  const known = fieldCache.get(key)
  if (known?.name === name) return known
  // A full cache is cleared. If a peer fills the cache, the only effect is that other connections use a little more
  // memory.
  if (fieldCache.size === MAX_CACHED_FIELDS) fieldCache.clear()
  const field = createHeaderField(named, value)
  fieldCache.set(key, field)
  return field
}

/** The static table, from index 1 (RFC 7541 Appendix A). */
export const STATIC_FIELDS: readonly HeaderField[] = `
:authority|:method=GET|:method=POST|:path=/|:path=/index.html|:scheme=http|:scheme=https
:status=200|:status=204|:status=206|:status=304|:status=400|:status=404|:status=500
accept-charset|accept-encoding=gzip, deflate|accept-language|accept-ranges|accept|access-control-allow-origin|age|allow
authorization|cache-control|content-disposition|content-encoding|content-language|content-length|content-location
content-range|content-type|cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range
if-unmodified-since|last-modified|link|location|max-forwards|proxy-authenticate|proxy-authorization|range|referer
refresh|retry-after|server|set-cookie|strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate`
  .split(/[|\n]/)
  .map((field) => {
    const [name = '', value = ''] = field.split('=')
    return createHeaderField(validateHeaderName(name), value)
  })
