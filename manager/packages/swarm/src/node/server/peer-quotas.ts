import { MAX_REQUEST_BYTES } from '../../wire/limits.ts'

/** The resources that one peer may use at the same time. */
interface QuotaLimits {
  readonly calls: number
  /** The limit on the total size of a peer's requests that are being read or processed. */
  readonly bytes: number
  /** Time in which a whole request must arrive, in milliseconds. */
  readonly requestMs: number
}

/**
 * The quota of a connection without a certificate. A joining node sends one request at a time, and the largest is a
 * certificate request with a JWT of 16 KiB.
 */
const UNAUTHENTICATED_PEER_QUOTA: QuotaLimits = {
  // Limit: open calls of a caller that is not known yet. Beyond it: the call is refused.
  calls: 4,
  // Limit: requests being read or worked on, of a caller that is not known yet. Beyond it: `REQUEST_TOO_LARGE`.
  bytes: 18_432,
  // Limit: time for a request to arrive, from a caller that is not known yet. Beyond it: the call is refused.
  requestMs: 10_000,
}

/**
 * Returns the quota that all connections of one node share. The quota is large enough for two requests of the largest
 * size.
 */
const nodeQuotaLimits = (calls: number): QuotaLimits => ({
  calls,
  // Limit: requests being read or worked on, of a node. Beyond it: `REQUEST_TOO_LARGE`.
  bytes: 2 * MAX_REQUEST_BYTES,
  // Limit: time for a request to arrive, from a node. Beyond it: the call is refused.
  requestMs: 60_000,
})

/** Tracks how much of its quota of calls and memory a peer uses. */
export interface PeerQuota {
  readonly requestMs: number
  /** Counts a new call. Returns false if the limit of open calls is reached. If it returns true, call `end` later. */
  begin(): boolean
  readonly end: () => void
  /** Reserves memory for a request. Returns false if too little is left. */
  hold(bytes: number): boolean
  release(bytes: number): void
}

class QuotaCounter implements PeerQuota {
  readonly #limits: QuotaLimits
  #open = 0
  #held = 0

  constructor(limits: QuotaLimits) {
    this.#limits = limits
  }
  get requestMs(): number {
    return this.#limits.requestMs
  }
  begin(): boolean {
    if (this.#open >= this.#limits.calls) return false
    this.#open += 1
    return true
  }
  readonly end = (): void => {
    this.#open -= 1
  }
  hold(bytes: number): boolean {
    if (this.#held + bytes > this.#limits.bytes) return false
    this.#held += bytes
    return true
  }
  release(bytes: number): void {
    this.#held -= bytes
  }
}

/** The quotas of all connected peers. */
export interface PeerQuotas {
  /**
   * Returns the quota for a new connection. All connections of a node use one quota. Each anonymous connection has its
   * own.
   */
  readonly enter: (nodeId: string | null) => PeerQuota
  /** Records that a connection has closed. Call this function once for each call of `enter`. */
  readonly leave: (nodeId: string | null) => void
}

/**
 * Creates the tracker for the quotas of all peers.
 *
 * @param calls - The maximum number of open calls of one node.
 */
export function createPeerQuotas(calls: number): PeerQuotas {
  const limits = nodeQuotaLimits(calls)
  const nodes = new Map<string, { readonly share: PeerQuota; connections: number }>()
  return {
    enter: (nodeId) => {
      if (nodeId === null) return new QuotaCounter(UNAUTHENTICATED_PEER_QUOTA)
      const node = nodes.get(nodeId) ?? { share: new QuotaCounter(limits), connections: 0 }
      node.connections += 1
      nodes.set(nodeId, node)
      return node.share
    },
    leave: (nodeId) => {
      const node = nodes.get(nodeId ?? '')
      if (nodeId === null || node === undefined) return
      node.connections -= 1
      if (node.connections === 0) nodes.delete(nodeId)
    },
  }
}
