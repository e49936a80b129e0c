import type { Availability } from './node-description.ts'

/** The state of a node's certificate request. A node stops waiting at `issued`, `failed` and `rotate`. */
export type IssuanceState = 'failed' | 'issued' | 'pending' | 'renew' | 'rotate'

/** A manager to which nodes may connect. */
export interface ManagerPeer {
  readonly nodeId: string
  /** The manager's address, as `host:port`. */
  readonly address: string
  /** The preference for this manager. The normal value is 1. */
  readonly weight: number
}

/**
 * A list of at least one manager. A stock Docker engine that receives an empty list forgets all managers and never
 * reconnects, so the type forbids it.
 */
export type ManagerList = readonly [ManagerPeer, ...ManagerPeer[]]

/** A key for encrypting the traffic between nodes. It is passed to nodes unchanged. */
export interface NetworkKey {
  readonly subsystem: string
  readonly key: Uint8Array
  readonly lamportTime: bigint
}

/** The data that a node receives on its session stream, at the start and again at each change. */
export interface SessionUpdate {
  /** The state of the node's certificate. The state `rotate` asks the node to renew its certificate now. */
  readonly certificate: IssuanceState
  readonly availability: Availability
  readonly managers: ManagerList
  /** The cluster's trust bundle, in PEM. */
  readonly trustBundle: Uint8Array
  /** The keys for the traffic between nodes. Absent if the application does not use them. */
  readonly networkKeys?: readonly NetworkKey[]
  /**
   * True after a planned root rotation: open connections that were verified with the former root may finish their
   * requests. Otherwise a node closes those connections at once.
   */
  readonly formerRootsDrain?: boolean
  /** The nodes whose identity two machines use. Each node refuses them as peers. */
  readonly duplicatedNodeIds?: readonly string[]
}
