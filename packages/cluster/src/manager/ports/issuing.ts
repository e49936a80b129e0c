import type { Csr, IssuingLoad, IssuingParts, SigningAuthority } from '@leastwise/identity'

/** Signs what waits to be signed. */
export interface Issuing {
  /** How it fares, for whoever decides how many nodes are asked to renew. */
  readonly load: () => IssuingLoad
  /**
   * Signs the node's pending request; resolves when the certificate is durable. Does nothing when none is pending.
   *
   * When nothing but time has to pass it resolves as well: the request stays pending and is signed later, by this manager or one that has the
   * key for it. Other refusals reject.
   *
   * @param request - The same request, if it is at hand: what was proven of it is not proven again.
   */
  readonly issueOrRetry: (nodeId: string, request?: Csr) => Promise<void>
  /** As {@link issueOrRetry}, but rejects whenever nothing could be signed, and leaves it at that. */
  readonly issueNow: (nodeId: string) => Promise<void>
  /** Signs whatever a crash left unsigned. What is refused is tried again later. */
  readonly issueAll: (nodeIds: Iterable<string>) => Promise<void>
  /** How many requests were put off, and the code of the last refusal. */
  readonly putOff: () => { readonly requests: number; readonly code: string | null }
  /** Tries again what was put off, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}

/** The intermediate that this manager issues from. */
export interface OwnIssuer {
  /**
   * What signs for workers now.
   *
   * @throws ClusterError `INTERMEDIATE_MISSING` while there is none below the root that issues now.
   */
  readonly authority: (parts: IssuingParts) => Promise<SigningAuthority>
  /**
   * The key in use has lain open, or lies under a key that is to be worth nothing: it is replaced, and then ends with all that it has issued. Durable when it
   * resolves. Until another one is signed, this manager goes on with it.
   */
  readonly expose: () => Promise<void>
  /** Asks for an intermediate, and in time for the next one, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
