import { clusterAuthority, evictionBook, membership, operators, recoveries } from '@leastwise/identity'
import { secretCatalogue } from '@leastwise/secrets'
import { type TokenRegistry, tokenRegistry } from '@leastwise/tokens'
import { hostStates } from './parts/host-state.ts'
import { issuerList } from './parts/issuer-list.ts'
import { managerList } from './parts/manager-list.ts'
import { networkRing } from './parts/network-ring.ts'
import { receiptBook } from './parts/receipt-book.ts'
import { taskList } from './parts/task-list.ts'
import { clusterTrustDomain } from './parts/trust-domain.ts'

/** The state machines of the cluster. Another one stands here and in {@link PARTS}, and its kinds of events in `event-kinds.ts`. */
interface Deciders {
  readonly authority: typeof clusterAuthority
  readonly tokens: typeof tokenRegistry
  readonly membership: typeof membership
  readonly operators: typeof operators
  /** What peers without a membership go by; it follows from membership and operators. */
  readonly evictions: typeof evictionBook
  readonly secrets: typeof secretCatalogue
  readonly tasks: typeof taskList
  readonly managers: typeof managerList
  /** The managers that issue from an intermediate of their own. */
  readonly issuers: typeof issuerList
  readonly spiffe: typeof clusterTrustDomain
  readonly recoveries: typeof recoveries
  /** Null for a cluster whose host has asked for none. */
  readonly networkKeys: typeof networkRing
  readonly host: typeof hostStates
  /** Who got which version of a secret. */
  readonly receipts: typeof receiptBook
}

export type Name = keyof Deciders
export type States = { readonly [Part in Name]: ReturnType<Deciders[Part]['evolve']> }
export type Commands = { readonly [Part in Name]: Parameters<Deciders[Part]['decide']>[1] }
export type Events = { readonly [Part in Name]: Parameters<Deciders[Part]['evolve']>[1] }

/** Everything durable in this cluster: state machines side by side, one journal. */
export interface ClusterState extends States {
  /** What a snapshot holds of secrets and tasks, in bytes. */
  readonly storedBytes: number
  /** The last event since the snapshot that dropped a value of a secret. Earlier entries of the log may still hold it. */
  readonly lastDrop: object | null
}

export type CommandTo<Part extends Name> = {
  [One in Part]: {
    readonly part: One
    readonly command: Commands[One]
    /** Where the command itself has no instant. */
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
