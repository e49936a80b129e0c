import type { LogBroker } from '@leastwise/swarm'
import { openManagerLink, readLogsThrough } from '@leastwise/swarm/node'
import { validityOf } from '../keys/identity-views.ts'
import type { ManagerIdentity } from '../keys/manager-keys.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { PresenceBoard } from '../state/presence-board.ts'
import type { Store } from '../state/store.ts'

/** Options of {@link logsAnywhere}. */
export interface LogsAnywhereOptions {
  readonly nodeId: string
  /** Reads the output from nodes that are connected to this manager. */
  readonly here: Pick<LogBroker, 'read'>
  readonly presence: Pick<PresenceBoard, 'managerOf'>
  readonly store: Pick<Store, 'state'>
  readonly identity: () => ManagerIdentity
}

/** Returns a reader for the output of tasks. It works for nodes that are connected to any manager. */
export const logsAnywhere = ({
  nodeId,
  here,
  presence,
  store,
  identity,
}: LogsAnywhereOptions): Pick<LogBroker, 'read'> => ({
  read: (task, options) => {
    const state = store.state()
    const address = state.managers.get(presence.managerOf(task.nodeId) ?? '')?.address
    if (address === undefined) return here.read(task, options)
    const own = identity()
    const { clusterId } = foundedCluster(state)
    const credentials = {
      nodeId,
      clusterId,
      role: 'manager' as const,
      ...validityOf(own),
      privateKey: own.privateKey,
      certificateChain: own.certificateChain ?? '',
      trustBundle: new TextEncoder().encode(own.trustBundle),
    }
    return readLogsThrough(openManagerLink(address, { kind: 'identity', credentials }), task, options)
  },
})
