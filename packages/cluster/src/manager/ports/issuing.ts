import type { Csr, IssuingLoad, IssuingParts, SigningAuthority } from '@leastwise/identity'

/** Signs pending certificate requests. */
export interface CertificateIssuing {
  /** Returns the current signing load. It is used to decide how many nodes are asked to renew. */
  readonly load: () => IssuingLoad
  /**
   * Signs the node's pending request; resolves when the certificate is durable. Does nothing when none is pending.
   *
   * It also resolves after a temporary refusal. The request then stays pending and is signed later, by this manager or
   * by one that has the key for it. Other refusals reject.
   *
   * @param request - The same request, if the caller has it. Its validation is then not repeated.
   */
  readonly issueOrRetry: (nodeId: string, request?: Csr) => Promise<void>
  /** Like {@link issueOrRetry}, but rejects whenever the request could not be signed, and does not retry. */
  readonly issueNow: (nodeId: string) => Promise<void>
  /** Signs the requests that a crash left unsigned. Refused requests are retried later. */
  readonly issueAll: (nodeIds: Iterable<string>) => Promise<void>
  /** How many requests were postponed, and the code of the last refusal. */
  readonly putOff: () => { readonly requests: number; readonly code: string | null }
  /** Retries postponed requests, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}

/** The intermediate CA from which this manager issues certificates. */
export interface OwnIssuer {
  /**
   * Returns the authority that signs workers' certificates now.
   *
   * @throws ClusterError `INTERMEDIATE_MISSING` while this manager has no intermediate below the issuing root.
   */
  readonly authority: (parts: IssuingParts) => Promise<SigningAuthority>
  /**
   * Marks the current key as exposed: it was stored unprotected, or under an unlock key that is being replaced. The
   * mark is durable when the call resolves. The manager keeps using the key until another intermediate is signed. The
   * old intermediate is then revoked, with all certificates that it has issued.
   */
  readonly expose: () => Promise<void>
  /** Requests an intermediate, and the next one before it expires, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
