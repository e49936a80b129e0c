// Turns the name of a container image into its digest, by asking its registry.

import {
  ANYTHING,
  copyArgument,
  createDeadline,
  FUNCTION,
  having,
  type JoinedSignal,
  numberRule,
  optional,
  type Rules,
  readOptions,
} from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { canonicalHost, type ImageReference, parseImage } from '../../admit/image-reference.ts'
import { TrustError } from '../../errors.ts'
import { formatCause } from '../../failure-cause.ts'
import { checkCredentials } from '../sources/credentials.ts'
import type { Credentials } from '../sources/fetch-as.ts'
import { formatCertificateRemedy, isCertificateError } from './docker-certificates.ts'
import { digestOf, parseFields, registryOf } from './registry.ts'

/** Options of {@link imageSignatures} and {@link resolveImage}. */
export interface ImageSearch {
  /** The logins for servers that require one. Each is sent only to its `host`. */
  readonly credentials?: Credentials | readonly Credentials[]
  /** The time limit for all requests together, in milliseconds. Default: 30 seconds. */
  readonly timeoutMs?: number
  /** Aborts the requests. */
  readonly signal?: AbortSignal
  /** Returns the current time in epoch milliseconds. Default: the system clock. */
  readonly now?: () => number
}

const TIMEOUT_MS = 30_000

const SEARCH_OPTIONS: Rules<ImageSearch> = {
  credentials: ANYTHING,
  timeoutMs: optional(numberRule('a number of milliseconds', (ms) => ms >= 0)),
  signal: optional(having('aborted', 'an AbortSignal')),
  now: optional(FUNCTION),
}

/** Returns a checked copy of the options, which the caller can no longer change. */
export function readImageSearch(call: string, givenSearch: ImageSearch): ImageSearch {
  const search = readOptions(call, copyArgument(givenSearch), SEARCH_OPTIONS)
  checkCredentials(call, search.credentials)
  return search
}

/**
 * Returns the credentials for a host. Credentials without a `host` are used only if `isChosen` is true, which means
 * that the operators' policy names this host.
 */
export function credentialsFor(
  host: string,
  given: ImageSearch['credentials'],
  isChosen: boolean,
): Credentials | undefined {
  const all = [given ?? []].flat()
  const canonical = (text: string): string => canonicalHost(text) ?? text
  const own = all.find((each) => each.host !== undefined && canonical(each.host) === canonical(host))
  return own ?? (isChosen ? all.find((each) => each.host === undefined) : undefined)
}

export const searchDeadline = ({ timeoutMs = TIMEOUT_MS, signal }: ImageSearch): JoinedSignal =>
  createDeadline(signal, timeoutMs, systemClock)

/**
 * Parses an image reference.
 *
 * @throws {@link TrustError} `NAME_INVALID` if it is invalid.
 */
export function requireImage(image: string): ImageReference {
  const reference = parseImage(image)
  if (reference === null)
    throw new TrustError('NAME_INVALID', 'the name of the image is invalid; write it as REGISTRY/PATH:TAG')
  return reference
}

/**
 * Fetches the manifest of an image from its registry, and returns its SHA-256 digest (hex) and length. It verifies no
 * signature.
 *
 * @param search - Only credentials with a `host` are sent.
 * @throws {@link TrustError} `NAME_INVALID` if there is no such image, `SOURCE_UNREACHABLE` if the request fails.
 */
export async function resolveImage(
  image: string,
  search: ImageSearch = {},
): Promise<ImageReference & { readonly sha256: string; readonly length: number }> {
  const settings = readImageSearch('resolveImage', search)
  const { name, tag, sha256 } = requireImage(image)
  const host = name.slice(0, name.indexOf('/'))
  const credentials = credentialsFor(host, settings.credentials, false)
  using deadline = searchDeadline(settings)
  const manifest = await registryOf(name, credentials, deadline.signal)
    .manifest(sha256 === null ? (tag ?? '') : `sha256:${sha256}`)
    .catch((cause: unknown) => {
      if (cause instanceof TrustError) throw cause
      const remedy = isCertificateError(cause)
        ? formatCertificateRemedy(host)
        : 'check its name, and the login if it needs one'
      const message = `the registry ${host} cannot be asked${formatCause(cause)}; ${remedy}`
      throw new TrustError('SOURCE_UNREACHABLE', message, { cause })
    })
  if (manifest === null)
    throw new TrustError(
      'NAME_INVALID',
      'the registry has no image with this name and tag; push it, or correct the name',
    )
  // The manifests of OCI and of today's Docker all have this version.
  if (parseFields(manifest)['schemaVersion'] !== 2)
    throw new TrustError(
      'SOURCE_UNREACHABLE',
      'the server does not answer with a manifest; check the name of the image',
    )
  return { name, tag, sha256: digestOf(manifest).slice('sha256:'.length), length: manifest.length }
}
