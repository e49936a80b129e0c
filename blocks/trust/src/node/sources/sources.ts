// The places from which a node fetches signed metadata: a directory, a tar file or an HTTP server.

import { stat } from 'node:fs/promises'
import { join, normalize, sep } from 'node:path'
import { createDeadline, having, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { followRenewals } from '@leastwise/mtls/follow-renewals.ts'
import type { MetadataSource } from '../../ports.ts'
import { readBounded } from './bounded-read.ts'
import { checkCredentials } from './credentials.ts'
import { type Credentials, fetchAs, splitCredentials, statusError } from './fetch-as.ts'
import { isSuccess, type Send } from './follow-redirects.ts'
import { readFromTar } from './tar-file.ts'

/** The time limit for one file, with all redirects and the login. */
const FILE_TIMEOUT_MS = 60_000

/** The statuses for a missing file. Object stores answer with 403. */
const ABSENT: ReadonlySet<number> = new Set([403, 404, 410])

/**
 * Returns a source that reads signed metadata from a directory, such as the folder `public` of a publisher. The path
 * can also be an uncompressed tar file of that directory.
 */
export const directorySource = (directory: string): MetadataSource => ({
  fetch: async (name, maxBytes) => {
    const inside = normalize(name)
    if (inside.startsWith('..') || inside.startsWith(sep)) return null
    const isTar = await stat(directory).then(
      (found) => found.isFile(),
      () => false,
    )
    return isTar ? await readFromTar(directory, inside, maxBytes) : await readBounded(join(directory, inside), maxBytes)
  },
})

/** Options of {@link httpSource}. */
export interface HttpSourceOptions {
  /** Aborts all requests. Without it, a running request keeps the process alive for up to a minute. */
  readonly signal?: AbortSignal
  /** The login, if the server requires one, as a private Notary server does. It can also be part of the URL. */
  readonly credentials?: Credentials
}

const HTTP_OPTIONS: Rules<HttpSourceOptions> = {
  signal: optional(having('aborted', 'an AbortSignal')),
  credentials: optional(OBJECT),
}

/**
 * Returns a source that downloads signed metadata over HTTP or HTTPS. A server that cannot be reached directly is
 * reached through the proxy in `HTTPS_PROXY` or `HTTP_PROXY`.
 *
 * @param base - For a TUF repository, the URL of its metadata directory. For a Notary server,
 *   `https://HOST/v2/NAME/_trust/tuf/`.
 */
export function httpSource(base: string | URL, options: HttpSourceOptions = {}): MetadataSource {
  const settings = readOptions('httpSource', options, HTTP_OPTIONS)
  checkCredentials('httpSource', settings.credentials)
  return httpSourceThrough(undefined, base, settings)
}

/**
 * Like {@link httpSource}, with a custom function for the requests.
 *
 * @param send - Sends each single request, for example with a client certificate.
 */
export function httpSourceThrough(
  send: Send | undefined,
  base: string | URL,
  { signal, credentials }: HttpSourceOptions,
): MetadataSource {
  // `followRenewals` gives a copy of the credentials, which follows the application's object if the application renews
  // it in place.
  const server = splitCredentials(base, followRenewals({ credentials }, { credentials }, 'credentials').credentials)
  const fetch = fetchAs(server.url, server.credentials, send)
  return {
    host: server.url.host,
    fetch: async (name, maxBytes) => {
      using deadline = createDeadline(signal, FILE_TIMEOUT_MS, systemClock)
      // The file of the role `ci@shop` has `%40` in its name, which a web server would decode. Other writers of TUF
      // rely on that decoding, so the unchanged name is tried second.
      for (const path of new Set([name.replaceAll('%', '%25'), name])) {
        const url = new URL(server.url)
        url.pathname = `${url.pathname.replace(/\/$/, '')}/${path}`
        const answer = await fetch(url, { maxBytes, skipErrorBody: true, signal: deadline.signal })
        if (isSuccess(answer)) return new Uint8Array(answer.body)
        if (!ABSENT.has(answer.status)) throw statusError(answer.status)
      }
      return null
    },
  }
}
