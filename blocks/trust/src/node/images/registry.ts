// A client for the manifests and blobs of a container registry.
//
// It checks the content that is fetched by digest, and lists referrers: the manifests that refer to an image, such as
// its signatures. A descriptor names a manifest or a blob by its digest and its type.

import { createHash } from 'node:crypto'
import { HUB, isLoopback } from '../../admit/image-reference.ts'
import { TrustError } from '../../errors.ts'
import { type Credentials, fetchAs, statusError } from '../sources/fetch-as.ts'
import { type Answer, isSuccess } from '../sources/follow-redirects.ts'
import { isCertificateError, sendWithDockerCertificates } from './docker-certificates.ts'

/** The fields of a manifest or a descriptor. They are not validated: a registry can put any value into each. */
export type Fields = Readonly<Partial<Record<string, unknown>>>

/** A client for one image name in a container registry. The registry's answers are not trusted. */
export interface ImageRegistry {
  /** Fetches a manifest by tag or digest. Returns `null` if it is missing, or does not match the requested digest. */
  readonly manifest: (reference: string) => Promise<Uint8Array<ArrayBuffer> | null>
  /**
   * Yields, page by page, the descriptors of the manifests that refer to a digest. Without the referrers API, the
   * registry gives none.
   */
  readonly referrers: (digest: string) => AsyncGenerator<readonly Fields[], void, void>
  /** Fetches a blob by its digest. Returns `null` if it is missing, or does not match the digest. */
  readonly blob: (digest: string) => Promise<Uint8Array<ArrayBuffer> | null>
}

/** The size that the distribution specification asks clients to support for a manifest. */
const MAX_BYTES = 4 * 1024 * 1024
const MAX_PAGES = 256
const DIGEST = /^(?:sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$/
const NEXT_LINK = /<([^<>]*)>[^<]*?;\s*rel\s*=\s*"?(?:[\w-]+ )*next\b/i
const ACCEPTED = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ')

/** Returns the digest of these bytes in the form that registries use, such as `sha256:HEX`. */
export const digestOf = (bytes: Uint8Array, algorithm = 'sha256'): string =>
  `${algorithm}:${createHash(algorithm).update(bytes).digest('hex')}`

export const isDigest = (value: unknown): value is string => typeof value === 'string' && DIGEST.test(value)

/** Returns the value if it is an object, and an empty object otherwise. */
export const fieldsOf = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? (value as Fields) : {}

/** Parses a JSON file, and returns an empty object if it is corrupt. Any user who may push can corrupt such a file. */
export function parseFields(file: Uint8Array | null): Fields {
  try {
    return fieldsOf(JSON.parse(new TextDecoder().decode(file ?? undefined)))
  } catch {
    return {}
  }
}

/** Returns the descriptors in a list of a manifest or an index. */
export function descriptorsIn(file: Uint8Array | null, name: 'layers' | 'manifests'): readonly Fields[] {
  const list = parseFields(file)[name]
  return Array.isArray(list) ? list.map(fieldsOf) : []
}

/** The specification wants 404 from a registry without the API for referrers. Registries also use other statuses. */
const lacksReferrers = (status: number): boolean => status === 501 || (status < 500 && status !== 408 && status !== 429)

/**
 * Creates the registry client for a canonical image name. Its requests reject with the error of the connection, and
 * with a {@link TrustError} if an answer is too large.
 */
export function registryOf(name: string, credentials: Credentials | undefined, signal: AbortSignal): ImageRegistry {
  const [host = '', ...path] = name.split('/')
  const connect = (scheme: string) => {
    const base = new URL(`${scheme}://${host === HUB ? 'registry-1.docker.io' : host}/v2/${path.join('/')}/`)
    const fetch = fetchAs(base, credentials, sendWithDockerCertificates(host))
    const options = { headers: { accept: ACCEPTED }, maxBytes: MAX_BYTES, skipErrorBody: true, signal }
    return async (place: string) => await fetch(new URL(place, base), options)
  }
  let ask = connect(isLoopback(host) ? 'http' : 'https')
  let mayUseTls = isLoopback(host)
  /**
   * A registry on this machine is first asked without TLS. If it has TLS, it answers with 400, or hangs up. The first
   * request then tries HTTPS, and the later ones keep the scheme that has worked.
   */
  const request = async (place: string): Promise<Answer> => {
    const plain = ask(place)
    // A request that fails without an answer counts as the status 400.
    const needsTls = mayUseTls && ((await plain.catch(() => null))?.status ?? 400) === 400
    mayUseTls = false
    if (!needsTls) return await plain
    const secure = connect('https')
    const answer = await secure(place).catch((error: unknown) => {
      if (isCertificateError(error)) throw error
      return null
    })
    if (answer === null) return await plain
    ask = secure
    return answer
  }
  const read = (answer: Answer, isAbsent: boolean): Uint8Array<ArrayBuffer> | null => {
    if (isSuccess(answer)) {
      if (answer.body.length <= MAX_BYTES) return new Uint8Array(answer.body)
      throw new TrustError('METADATA_TOO_LARGE', `registry answers with over ${MAX_BYTES} bytes`)
    }
    if (isAbsent) return null
    throw statusError(answer.status)
  }
  const get = async (kind: string, reference: string): Promise<Uint8Array<ArrayBuffer> | null> => {
    const answer = await request(`${kind}/${reference}`)
    const bytes = read(answer, answer.status === 404)
    // A tag has no colon, and so no `hex`. Content that was requested by its digest must match that digest.
    const [algorithm, hex] = reference.split(':')
    return bytes === null || hex === undefined || digestOf(bytes, algorithm) === reference ? bytes : null
  }
  return {
    manifest: async (reference) => await get('manifests', reference),
    blob: async (digest) => await get('blobs', digest),
    async *referrers(digest) {
      // The loop also visits the pages that it adds. A link to a known page adds nothing, and so ends it.
      const pages = new Set([`referrers/${digest}`])
      for (const page of pages) {
        const answer = await request(page)
        yield descriptorsIn(read(answer, pages.size === 1 && lacksReferrers(answer.status)), 'manifests')
        const link = NEXT_LINK.exec(String(answer.headers['link'] ?? ''))?.[1]
        if (link === undefined || !isSuccess(answer)) return
        if (pages.size >= MAX_PAGES)
          throw new TrustError('METADATA_TOO_LARGE', `registry lists over ${MAX_PAGES} pages of referrers`)
        pages.add(new URL(link, answer.url).href)
      }
    },
  }
}
