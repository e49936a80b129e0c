import { ClusterError } from '@leastwise/contract'
import type { IncomingRequest } from './incoming-request.ts'
import { EMPTY_CONTENT_DIGEST, hashContent, type ProofClaims } from './proof-format.ts'
import type { PeerOfOptions } from './proof-types.ts'
import { splitTarget, toCanonicalPath, toCanonicalQuery } from './proof-url.ts'
import type { VerifiedSigner } from './proven-signers.ts'

// Limit: bytes of a body that `peerOf` reads. Allowed: `DEFAULT_MAX_BODY_BYTES` unless set.
// Beyond it: `PROOF_BODY_UNCHECKED`.
const DEFAULT_MAX_BODY_BYTES = 1_048_576

/** A request whose proof was accepted. */
export interface AcceptedRequest {
  readonly signer: VerifiedSigner
  readonly claims: ProofClaims
  /** The origins and the path with which the proof was compared. */
  readonly origins: readonly string[]
  readonly url: string
  /** The age of the proof when it was accepted; 0 for a request without a body. */
  readonly uploadAgeMs: number
  /** Resolves with the digest of the body that was read from the request, or that the application has passed. */
  bodyDigest?: Promise<string> | undefined
}

const proofMismatchError = (problem: string): ClusterError =>
  new ClusterError('PROOF_MISMATCH', `the proof is for ${problem}`)

/** A proof for a request without a query has only `qsh`. */
const matchesQuery = ({ qsh, qph }: ProofClaims, query: string): boolean =>
  hashContent(toCanonicalQuery(query)) === (qph ?? qsh)

/**
 * Checks that a proof names the method and the URL of a request.
 *
 * @param origins - As `parseOrigins` returns them.
 * @throws ClusterError `PROOF_MISMATCH`
 */
export function checkProofTarget(
  claims: ProofClaims,
  { method, pathAndQuery }: { readonly method: string; readonly pathAndQuery: string },
  origins: readonly string[],
): void {
  const { path, query } = splitTarget(pathAndQuery)
  const signedPaths = origins
    .filter((origin) => claims.htu.startsWith(`${origin}/`))
    .map((origin) => toCanonicalPath(claims.htu.slice(origin.length)))
  if (signedPaths.length === 0)
    throw proofMismatchError(`another origin than ${origins.join(' or ')}; give the public one as the option origin`)
  if (!signedPaths.includes(toCanonicalPath(path)))
    throw proofMismatchError(
      'another path; if a router removes a prefix, pass the original path to peerOf as url; if a proxy does, add the prefix to origin',
    )
  if (!matchesQuery(claims, query)) throw proofMismatchError('another query; see that no proxy changes a parameter')
  if (claims.htm !== method) throw proofMismatchError('another method; make a proof for each request')
}

/** Applies the options of a further call of `peerOf`, which may be stricter than those of the call that has accepted. */
export function checkFurtherCall(
  accepted: AcceptedRequest,
  { method }: IncomingRequest,
  origins: readonly string[],
  { maxUploadAgeMs = Infinity }: PeerOfOptions,
): void {
  if (accepted.origins !== origins) checkProofTarget(accepted.claims, { method, pathAndQuery: accepted.url }, origins)
  if (accepted.uploadAgeMs > maxUploadAgeMs)
    throw new ClusterError('PROOF_EXPIRED', 'the proof is older than maxUploadAgeMs; make it right before the request')
}

export async function checkBody(
  accepted: AcceptedRequest,
  request: IncomingRequest,
  options: PeerOfOptions,
): Promise<void> {
  const { body, maxBodyBytes = DEFAULT_MAX_BODY_BYTES } = options
  const { bsh } = accepted.claims
  if (bsh === undefined) {
    if (body !== undefined && body.length > 0)
      throw proofMismatchError('a request without a body; pass the body to http.headers')
    return
  }
  if (body !== undefined) accepted.bodyDigest = Promise.resolve(hashContent(body))
  if (accepted.bodyDigest === undefined && bsh === EMPTY_CONTENT_DIGEST && !request.hasBody) return
  accepted.bodyDigest ??= request.peekBody(maxBodyBytes).then(hashContent, (error: unknown) => {
    // A later call may have a larger `maxBodyBytes`.
    accepted.bodyDigest = undefined
    throw error
  })
  if ((await accepted.bodyDigest) !== bsh)
    throw proofMismatchError('another body; see that no proxy or parser changes it')
}
