import type { TokenRegistry } from '@leastwise/tokens'
import type { PARTS } from './all-parts.ts'

type Parts = typeof PARTS

export type PartName = keyof Parts
export type States = { readonly [Part in PartName]: Parts[Part]['initial'] }
export type Commands = { readonly [Part in PartName]: Parameters<Parts[Part]['decide']>[1] }
export type Events = { readonly [Part in PartName]: Parameters<Parts[Part]['evolve']>[1] }

/** The durable state of the cluster: the state of each part, all from one log. */
export interface ClusterState extends States {
  /** The size of all secrets and tasks in a snapshot, in bytes. */
  readonly storedBytes: number
  /** The last event since the snapshot that dropped a secret's value. Earlier log entries may still hold the value. */
  readonly lastDrop: object | null
}

export type CommandTo<Part extends PartName> = {
  [One in Part]: {
    readonly part: One
    readonly command: Commands[One]
    /** The current time, for a command that has no time field. */
    readonly now?: number
  }
}[Part]
export type EventOf<Part extends PartName> = {
  [One in Part]: { readonly part: One; readonly event: Events[One] }
}[Part]

export type ClusterCommand = CommandTo<PartName>
export type ClusterEvent =
  | EventOf<PartName>
  /**
   * This event occurs only in snapshots. It can hold the token registry's state directly, because that state is plain
   * data.
   */
  | { readonly part: 'tokens-kept'; readonly state: TokenRegistry }
