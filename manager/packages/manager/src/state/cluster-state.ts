import type { TokenRegistry } from '@leastwise/tokens/registry/state.ts'
import type { STATE_PARTS } from './all-parts.ts'

type StateParts = typeof STATE_PARTS

export type StatePartName = keyof StateParts
export type StatesByPart = { readonly [Part in StatePartName]: StateParts[Part]['initial'] }
export type CommandsByPart = { readonly [Part in StatePartName]: Parameters<StateParts[Part]['decide']>[1] }
export type EventsByPart = { readonly [Part in StatePartName]: Parameters<StateParts[Part]['evolve']>[1] }

/**
 * The durable state of the cluster. The state is divided into parts, such as membership and secrets, which all come
 * from one log.
 */
export interface ClusterState extends StatesByPart {
  /** The size of all secrets and tasks in a snapshot, in bytes. */
  readonly storedBytes: number
  /**
   * The last event that has dropped a secret's value; null if there was none since the snapshot. Earlier log entries
   * may still hold the value.
   */
  readonly lastDrop: object | null
}

export type StatePartCommand<Part extends StatePartName> = {
  [One in Part]: {
    readonly part: One
    readonly command: CommandsByPart[One]
    /** The current time, for a command that has no time field. */
    readonly now?: number
  }
}[Part]
export type StatePartEvent<Part extends StatePartName> = {
  [One in Part]: { readonly part: One; readonly event: EventsByPart[One] }
}[Part]

export type ClusterCommand = StatePartCommand<StatePartName>
export type ClusterEvent =
  | StatePartEvent<StatePartName>
  /**
   * This event occurs only in snapshots. It can hold the token registry's state directly, because that state is plain
   * data.
   */
  | { readonly part: 'tokens-kept'; readonly state: TokenRegistry }
