import type { TrustDomain } from '@leastwise/identity'
import type { Anchoring } from '@leastwise/raftlog'
import type { Role } from '@leastwise/tokens'
import type { NewTokenAnswer } from '../../contract/answers.ts'
import type { CommandName } from '../../contract/command-name.ts'
import type { ManagerEvent } from '../../contract/events.ts'
import type { IssueFrom } from '../../contract/issue-from.ts'
import type { Address } from '../../system/address.ts'
import type { OwnCa } from '../ca/root/new-root.ts'
import type { RootPlace } from '../ca/root/root-place.ts'
import type { Sources } from '../secrets/sources/outside.ts'
import type { ConnectionLimits } from '../server/connection-limits.ts'
import type { SharedLog } from './shared-log.ts'

/** How a manager is started, by a host's program or from the command line. */
export interface ManagerSettings {
  readonly directory: string
  readonly listen: Address
  /** The address for remote operators; null for none. */
  readonly operatorListen: Address | null
  /** Null advertises the address on which the manager listens. */
  readonly advertise: Address | null
  /** Null for the log in the data directory. */
  readonly shared: SharedLog | null
  /** The anchor that records the position of the log in the data directory; null for none. */
  readonly anchoring: Anchoring | null
  /** Null for a root whose key is in the log. */
  readonly root: RootPlace | null
  /** A CA to found the cluster on; null creates a new one. */
  readonly ownCa: OwnCa | null
  readonly issueFrom: IssueFrom
  /** Where secrets are kept outside of the cluster. */
  readonly sources: Sources
  readonly trustDomain: TrustDomain | null
  /** Gives the cluster a ring of network keys, if it has none. */
  readonly networkKeys: boolean
  /** The operators' `trust/public`, for nodes that have no other source of it; null for none. */
  readonly trustPublic: string | null
  readonly limits: ConnectionLimits
  /** Null to found a cluster at the first start. */
  readonly join: JoinAsManager | null
  /** A new cluster gets a join token that never expires for each of these roles. */
  readonly tokensFor: readonly Role[]
  /** Receives these tokens, which are not stored. */
  readonly onToken: (token: NewTokenAnswer) => void
  /**
   * Called when the state exists. Returns the unlock key, or null to open without one. With `wait` the manager stays
   * locked until an operator unlocks it.
   */
  readonly unlockKey: (isLocked: boolean) => Uint8Array | 'wait' | null
  /** The name of the command that messages tell the operator to run. */
  readonly command: CommandName
  readonly onEvent?: (event: ManagerEvent) => void
  /** Stops the start, or the running manager. */
  readonly signal: AbortSignal
}

/** The managers of an existing cluster, and the token for joining it as a manager. */
export interface JoinAsManager {
  readonly managers: readonly Address[]
  readonly token: (need?: 'optional') => string
}
