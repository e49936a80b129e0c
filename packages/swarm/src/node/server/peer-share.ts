import { MAX_REQUEST_BYTES } from '../../wire/limits.ts'

/** What one peer may take of the server at a time. */
interface ShareLimits {
  readonly calls: number
  /** Of all requests that are being read or worked on. */
  readonly bytes: number
  /** Time in which a whole request must arrive, in milliseconds. */
  readonly requestMs: number
}

/** For a connection without a certificate: who joins asks one thing after the other, and the largest is a certificate request. */
const STRANGERS_SHARE: ShareLimits = {
  // Limit (Connections to a manager): open calls of a caller that is not known yet | $ | the call is refused
  calls: 4,
  // Limit (Connections to a manager): requests being read or worked on, of a caller that is not known yet | $ | `REQUEST_TOO_LARGE`
  bytes: 16_384,
  // Limit (Connections to a manager): time for a request to arrive, from a caller that is not known yet | $ | the call is refused
  requestMs: 10_000,
}

/** For a node, over all its connections: two requests of the largest size. */
const nodesShare = (calls: number): ShareLimits => ({
  calls,
  // Limit (Connections to a manager): requests being read or worked on, of a node | $ | `REQUEST_TOO_LARGE`
  bytes: 2 * MAX_REQUEST_BYTES,
  // Limit (Connections to a manager): time for a request to arrive, from a node | $ | the call is refused
  requestMs: 60_000,
})

/** What a peer has taken of its share. */
export interface PeerShare {
  readonly requestMs: number
  /** False when as many calls are open as may be. Each that may begin has to end. */
  begin(): boolean
  readonly end: () => void
  /** Takes memory for a request; false when that is more than is left. */
  hold(bytes: number): boolean
  release(bytes: number): void
}

class Share implements PeerShare {
  readonly #limits: ShareLimits
  #open = 0
  #held = 0

  constructor(limits: ShareLimits) {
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

/** The shares of all who are connected. */
export interface PeerShares {
  /** For one connection: that of the node, over all its connections, or one of its own for a peer without identity. */
  readonly enter: (nodeId: string | null) => PeerShare
  /** Once for each connection that has entered. */
  readonly leave: (nodeId: string | null) => void
}

/** @param calls - Most open calls of a node. */
export function createPeerShares(calls: number): PeerShares {
  const limits = nodesShare(calls)
  const nodes = new Map<string, { readonly share: PeerShare; connections: number }>()
  return {
    enter: (nodeId) => {
      if (nodeId === null) return new Share(STRANGERS_SHARE)
      const node = nodes.get(nodeId) ?? { share: new Share(limits), connections: 0 }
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
