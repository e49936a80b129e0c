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
  /** For operators from afar; null for none. */
  readonly operatorListen: Address | null
  /** Null for the address on which it listens. */
  readonly advertise: Address | null
  /** Null for the log in the data directory. */
  readonly shared: SharedLog | null
  /** What remembers how far the log in the data directory had come; null for nothing. */
  readonly anchoring: Anchoring | null
  /** Null for a root whose key is in the log. */
  readonly root: RootPlace | null
  /** A CA to found the cluster on; null for one of its own making. */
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
  /** For each of these roles a new cluster has a join token without an end. */
  readonly tokensFor: readonly Role[]
  /** Told of these tokens, which are kept nowhere. */
  readonly onToken: (token: NewTokenAnswer) => void
  /** Asked when the state is there: the unlock key; null to open without one; `wait` for a manager that stays locked until an operator unlocks it. */
  readonly unlockKey: (isLocked: boolean) => Uint8Array | 'wait' | null
  /** What its operator is told to call. */
  readonly command: CommandName
  readonly onEvent?: (event: ManagerEvent) => void
  /** Stops the start, and the manager when it runs. */
  readonly signal: AbortSignal
}

/** The managers of a cluster that is there, and what lets another one in. */
export interface JoinAsManager {
  readonly managers: readonly Address[]
  readonly token: (need?: 'optional') => string
}
