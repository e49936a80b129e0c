// Builds the client of an external CA from the application's options: the protocol of cfssl, over HTTPS.

import {
  checkNotPolluted,
  copySettings,
  listOf,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  STRING,
} from '@leastwise/base'
import { type Certificate, withFields } from '@leastwise/identity/certificate/certificate.ts'
import { CERTIFICATES } from '@leastwise/identity/certificate/option-rules.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { followRenewals } from '@leastwise/mtls/follow-renewals.ts'
import { parseCfsslUrl } from '../cfssl-url.ts'
import { type ExternalAuthority, openExternalAuthority } from '../external-authority.ts'
import type { RequestAuthenticator } from '../ports.ts'
import { type ClientIdentity, httpsPost } from './https-post.ts'

/** The addresses and credentials of an external CA that speaks the protocol of cfssl. */
export interface ExternalCaOptions {
  /** The signing endpoints, such as `https://ca.example:8888/api/v1/cfssl/sign`. They are tried in this order. */
  readonly urls: readonly string[]
  /** The roots in PEM that verify the CA's servers. The default is the root under which the CA signs. */
  readonly serverRoots?: string | undefined
  /** The client certificate and its key. */
  readonly client?: ClientIdentity | undefined
  /** Authenticates requests to endpoints that end in `/authsign`. */
  readonly authenticator?: RequestAuthenticator | undefined
}

const EXTERNAL_CA_OPTIONS: Rules<ExternalCaOptions> = {
  urls: listOf('a list of URLs', STRING),
  serverRoots: optional(CERTIFICATES),
  client: optional(OBJECT),
  authenticator: optional(OBJECT),
}

/**
 * Returns a client of an external CA that must sign under this root. The call sends no request.
 *
 * @param identity - Returns the client certificate for each request, if the options have none.
 * @param intermediates - The certificates from the CA's signing key up to the root.
 */
export const connectExternalCa = (
  options: ExternalCaOptions,
  root: Certificate,
  identity: () => ClientIdentity | null = () => null,
  intermediates: readonly Certificate[] = [],
): ExternalAuthority => {
  // Roots that are inherited from a polluted `Object.prototype` would replace the default, and be trusted.
  checkNotPolluted('serverRoots')
  readOptions('connectExternalCa', options, EXTERNAL_CA_OPTIONS)
  // The options are copied, but the copy follows an application that renews its `client` certificate in place.
  const { urls, serverRoots, client, authenticator } = followRenewals(copySettings(options), options, 'client')
  return openExternalAuthority({
    urls: urls.map(parseCfsslUrl),
    http: httpsPost({ serverRoots: serverRoots ?? withFields(root).pem, identity: () => client ?? identity() }),
    roots: [root],
    intermediates,
    verifier: systemVerifier,
    ...(authenticator ? { authenticator } : {}),
  })
}
