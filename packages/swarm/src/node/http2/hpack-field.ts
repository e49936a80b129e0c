/**
 * The kind of a field in a request (RFC 9113 sections 8.2 and 8.3). Each allowed pseudo-header has a bit. An ordinary
 * field is 0.
 */
export const PART = { wrong: -1, plain: 0, method: 1, scheme: 2, path: 4, authority: 8 } as const

/** A validated header name. One byte can refer to a long name in the table, so each name is validated only once. */
export interface FieldName {
  readonly name: string
  /** The {@link PART} of a field with this name and a valid value. */
  readonly namePart: number
}

/** One header field. Equal fields may share one object. */
export interface Field extends FieldName {
  readonly value: string
  /** One of {@link PART}. */
  readonly part: number
  /** True if the sender asks that no intermediary indexes the field. */
  readonly isSensitive: boolean
}

const NAME = /^[a-z\d!#$%&'*+.^_`|~-]+$/
const VALUE = /^(?![\t ])[\t -~\x80-\xff]*(?<![\t ])$/
const PSEUDO = new Map<string, number>([
  [':method', PART.method],
  [':scheme', PART.scheme],
  [':path', PART.path],
  [':authority', PART.authority],
])
const CONNECTION_HEADERS = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade'])

export function validateName(name: string): FieldName {
  const isPlain = NAME.test(name) && !CONNECTION_HEADERS.has(name)
  return { name, namePart: isPlain ? PART.plain : (PSEUDO.get(name) ?? PART.wrong) }
}

function partOf({ name, namePart }: FieldName, value: string): number {
  if (!VALUE.test(value)) return PART.wrong
  if (namePart !== PART.plain) return value === '' ? PART.wrong : namePart
  return name !== 'te' || value.toLowerCase() === 'trailers' ? PART.plain : PART.wrong
}

export const createField = (named: FieldName, value: string, isSensitive = false): Field => ({
  name: named.name,
  namePart: named.namePart,
  value,
  part: partOf(named, value),
  isSensitive,
})

const MAX_SHARED = 1024
const MAX_SHARED_LENGTH = 256
const shared = new Map<string, Field>()

/** Returns a field for the table of a connection. Most connections have the same fields, so equal fields are shared. */
export function sharedField(named: FieldName, value: string): Field {
  const { name } = named
  if (name.length + value.length > MAX_SHARED_LENGTH) return createField(named, value)
  const key = `${name} ${value}`
  const known = shared.get(key)
  if (known?.name === name) return known
  // A full cache is cleared. A peer that fills it only makes other connections use a little more memory.
  if (shared.size === MAX_SHARED) shared.clear()
  const field = createField(named, value)
  shared.set(key, field)
  return field
}

/** The static table, from index 1 (RFC 7541 Appendix A). */
export const STATIC_FIELDS: readonly Field[] = `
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
    return createField(validateName(name), value)
  })
