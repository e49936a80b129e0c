import type { clusterAuthority, evictionBook, membership, operators, recoveries } from '@leastwise/identity'
import type { secretCatalogue } from '@leastwise/secrets'
import type { tokenRegistry } from '@leastwise/tokens'
import { type TokenRegistry } from '@leastwise/tokens'
import type { hostStates } from './parts/host-state.ts'
import type { issuerList } from './parts/issuer-list.ts'
import type { managerList } from './parts/manager-list.ts'
import type { networkRing } from './parts/network-ring.ts'
import type { receiptBook } from './parts/receipt-book.ts'
import type { taskList } from './parts/task-list.ts'
import type { clusterTrustDomain } from './parts/trust-domain.ts'

/**
 * The state machines of the cluster. Add a new one here and in {@link PARTS}, and add its kinds of events to
 * `event-kinds.ts`.
 */
interface Deciders {
  readonly authority: typeof clusterAuthority
  readonly tokens: typeof tokenRegistry
  readonly membership: typeof membership
  readonly operators: typeof operators
  /** The revocation list for peers that do not have the membership. It is derived from membership and operators. */
  readonly evictions: typeof evictionBook
  readonly secrets: typeof secretCatalogue
  readonly tasks: typeof taskList
  readonly managers: typeof managerList
  /** The managers that issue from an intermediate of their own. */
  readonly issuers: typeof issuerList
  readonly spiffe: typeof clusterTrustDomain
  readonly recoveries: typeof recoveries
  /** Null if the host has not asked for network keys. */
  readonly networkKeys: typeof networkRing
  readonly host: typeof hostStates
  /** Which task got which version of a secret. */
  readonly receipts: typeof receiptBook
}

export type Name = keyof Deciders
export type States = { readonly [Part in Name]: ReturnType<Deciders[Part]['evolve']> }
export type Commands = { readonly [Part in Name]: Parameters<Deciders[Part]['decide']>[1] }
export type Events = { readonly [Part in Name]: Parameters<Deciders[Part]['evolve']>[1] }

/** Everything durable in this cluster: state machines side by side, one journal. */
export interface ClusterState extends States {
  /** How many bytes secrets and tasks take in a snapshot. */
  readonly storedBytes: number
  /** The last event since the snapshot that dropped a secret's value. Earlier log entries may still hold the value. */
  readonly lastDrop: object | null
}

export type CommandTo<Part extends Name> = {
  [One in Part]: {
    readonly part: One
    readonly command: Commands[One]
    /** The current time, for a command that has no time field. */
    readonly now?: number
  }
}[Part]
export type EventOf<Part extends Name> = { [One in Part]: { readonly part: One; readonly event: Events[One] } }[Part]

export type ClusterCommand = CommandTo<Name>
export type ClusterEvent =
  | EventOf<Name>
  /** In snapshots only: the registry's state is plain data by its contract. */
  | { readonly part: 'tokens-kept'; readonly state: TokenRegistry }

/** The first generation of events that has receipts. */
export const RECEIPTS_GENERATION = 2
