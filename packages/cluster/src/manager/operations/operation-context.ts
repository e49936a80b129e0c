import type { LogBroker } from '@leastwise/swarm'
import type { ManagerAnnouncement } from '../../contract/events.ts'
import type { EventStream } from '../../events/event-stream.ts'
import type { ManagerParts } from '../ports/parts.ts'
import type { ExternalCaSettings } from '../ports/root-signer.ts'
import type { Outside } from '../secrets/sources/outside.ts'
import type { PresenceBoard } from '../state/presence-board.ts'

/** What the operations of an unlocked manager work on. */
export interface OperationContext extends Omit<ManagerParts, 'announce' | 'presence'> {
  /** Null when the log has the key of the root. */
  readonly externalCa: ExternalCaSettings | null
  readonly presence: Pick<PresenceBoard, 'get' | 'isCurrent' | 'isEngine' | 'seen' | 'versionOf'>
  /** The sources of secret values that are stored outside the cluster. */
  readonly outside: Outside
  /** Reads what tasks print. */
  readonly logs: Pick<LogBroker, 'read'>
  /** Ends the wait of the manager's clock for a correction of the system's time. */
  readonly believeClock: () => void
  /** True once a write failed. */
  readonly isReadOnly: () => boolean
  readonly events: Pick<EventStream<ManagerAnnouncement>, 'counts'>
  /** Where nodes reach this manager. */
  readonly address: string
  /** How many connections of a node are open. */
  readonly connectionsOf: (nodeId: string) => number
}
