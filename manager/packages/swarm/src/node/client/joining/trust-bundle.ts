import { systemDigest } from '@leastwise/base/node/crypto.ts'
import {
  parseTrustBundle,
  type TrustBundle,
  verifyTrustBundleRoots,
} from '@leastwise/identity/certificate/trust-bundle.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { type ParsedJoinToken, parseJoinToken } from '@leastwise/tokens/join-token.ts'
import { verifyTrustBundle } from '@leastwise/tokens/trust-digest.ts'
import type { Clock } from '../../../ports.ts'
import { TRUST_DIGEST_HEADER } from '../../../wire/trust-digest-header.ts'
import { type LinkOptions, openManagerLink, runUnaryCall } from '../manager-link.ts'

/** Options of {@link fetchTrustBundle}. */
export interface FetchTrustBundleOptions extends LinkOptions {
  /** The manager's address, as `host:port`. */
  readonly address: string
  /** The join token. Only its digest part is used, and its secret part is not sent. */
  readonly token: string
  readonly clock: Clock
  readonly signal: AbortSignal
}

/**
 * Asks a manager for the cluster's trust bundle and verifies it with the digest in the join token.
 *
 * The connection cannot be verified yet, so it carries only this request. A server that answers with a wrong bundle
 * receives nothing more.
 *
 * @throws {@link @leastwise/tokens#TokenError} `TOKEN_MALFORMED`, `TOKEN_UNSUPPORTED_VERSION`, `CA_DIGEST_MISMATCH`; a
 * retry does not help with these.
 * @throws {@link SwarmError} `ADDRESS_MALFORMED`, `MANAGER_UNREACHABLE`, `MANAGER_REFUSED`
 */
export async function fetchTrustBundle({
  address,
  token,
  clock,
  signal,
  openLink = openManagerLink,
}: FetchTrustBundleOptions): Promise<TrustBundle> {
  const parsed: ParsedJoinToken = parseJoinToken(token)
  using link = openLink(address, { kind: 'unverified' })
  const headers = { [TRUST_DIGEST_HEADER]: Buffer.from(parsed.trustDigest).toString('hex') }
  const { certificate } = await runUnaryCall(
    signal,
    async (options) => await link.ca.getRootCACertificate({}, { ...options, headers }),
  )
  const bundle = parseTrustBundle(verifyTrustBundle(parsed, certificate, systemDigest))
  await verifyTrustBundleRoots(bundle, { now: clock.now(), verifier: systemVerifier })
  return bundle
}
