import type { Availability } from './node-description.ts'

/** The state of a node's certificate. `issued`, `failed` and `rotate` end a wait. */
export type IssuanceState = 'failed' | 'issued' | 'pending' | 'renew' | 'rotate'

/** A manager that nodes may dial. */
export interface ManagerPeer {
  readonly nodeId: string
  /** `host:port` */
  readonly address: string
  /** Preference among managers; 1 is ordinary. */
  readonly weight: number
}

/**
 * A list of at least one manager. A stock Docker engine that receives an empty list forgets all managers and never
 * reconnects, so the type forbids it.
 */
export type ManagerList = readonly [ManagerPeer, ...ManagerPeer[]]

/** A key of the network layer, passed on to nodes as it is. */
export interface NetworkKey {
  readonly subsystem: string
  readonly key: Uint8Array
  readonly lamportTime: bigint
}

/** What a node receives on its session stream, at the start and again at each change. */
export interface SessionUpdate {
  /** `rotate` asks the node to renew its certificate now. */
  readonly certificate: IssuanceState
  readonly availability: Availability
  readonly managers: ManagerList
  /** The cluster's trust bundle, PEM. */
  readonly trustBundle: Uint8Array
  /** Left out when the host runs no network layer. */
  readonly networkKeys?: readonly NetworkKey[]
  /** True after a planned root rotation: open connections under the former root drain. Otherwise a node closes them. */
  readonly formerRootsDrain?: boolean
}
