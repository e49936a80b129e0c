import type { Clock } from '@leastwise/base'
import type { Address, EventStream, ManagerAnnouncement } from '@leastwise/contract'
import type { ServiceTls } from '@leastwise/peer'
import type { OperationDispatcher } from '../operations/calls/dispatch.ts'
import type { RecordCall } from '../operations/calls/record-calls.ts'
import type { ManagerHttp } from '../server/manager-http.ts'
import type { NodeListener } from '../server/node-listener.ts'
import type { ManagerTls } from '../server/peers/manager-tls.ts'
import type { ClusterStore } from '../state/store.ts'

/** A manager that is unlocked and serves its cluster. */
export interface ServingManager {
  readonly clusterId: string
  readonly nodeId: string
  readonly address: string
  /**
   * True after a write has failed. The manager then serves its durable state, and accepts no changes until a restart.
   */
  readonly isReadOnly: () => boolean
  readonly operations: OperationDispatcher
  readonly recordCall: RecordCall
  readonly store: ClusterStore
  /** The clock for every wait that the application can observe. */
  readonly clock: Clock
  /** TLS for the application's own services between nodes. */
  readonly services: ServiceTls
  readonly http: ManagerHttp
  readonly accept: NodeListener['accept']
  readonly peerOfChain: ManagerTls['peerOfChain']
  readonly events: EventStream<ManagerAnnouncement>
  /** Serves remote operators until the manager is closed. Returns the address. */
  readonly serveOperators: (where: Address) => Promise<string>
  readonly close: () => Promise<void>
}
