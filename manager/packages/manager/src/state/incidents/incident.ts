import type { RandomSource } from '@leastwise/base'
import type { RadiusStep } from '@leastwise/contract'

/** One response of a state part to an incident. */
export interface Measure<State, Command> {
  /** The commands that the manager commits to this state part. */
  readonly commands?: readonly Command[]
  /** What the operator is told. In a break-in, a step counts as done after its `commands` are committed. */
  readonly step?: RadiusStep
  /** For a break-in: whether the removal of the node has done the step. */
  readonly isDone?: (after: State) => boolean
}

/** The facts that every incident has. `Cluster` names the other state parts that a declaration reads. */
interface Incident<Cluster> {
  readonly cluster: Cluster
  readonly now: number
}

/** An attacker has all data that was ever on a node. If the node is a manager, the attacker could also write the log. */
export interface BreakIn<Cluster> extends Incident<Cluster> {
  readonly nodeId: string
  readonly isManager: boolean
}

/** The log has lost its newest entries. */
export interface Restore<Cluster> extends Incident<Cluster> {
  readonly random: RandomSource
}

/** A manager is removed or demoted. */
export interface Retirement<Cluster> extends Incident<Cluster> {
  readonly nodeId: string
  /** Whether the manager could read the log, and so knows every key in the log. */
  readonly couldReadLog: boolean
}

/** Either the measures for an incident, or the reason why the state part needs none. */
export type IncidentResponse<State, Command, Facts> =
  ((state: State, facts: Facts) => Iterable<Measure<State, Command>>) | { readonly unaffected: string }

/** What each kind of incident means for a state part. */
export interface IncidentResponses<State, Command, Cluster> {
  /**
   * What could an attacker have read or added here? `node blast-radius` lists the steps, and `--change` commits the
   * commands.
   */
  readonly breakIn: IncidentResponse<State, Command, BreakIn<Cluster>>
  /**
   * The log has lost its newest entries, by a restore or a rollback. Which revoked rights are valid again? Which
   * counters does somebody else remember? A counter must continue above all lost numbers: see `last-restore.ts`.
   * The commands must give only events that a manager of the previous release can read.
   */
  readonly restore: IncidentResponse<State, Command, Restore<Cluster>>
  /**
   * What does the manager still know or own? The commands go into the log entry that removes or demotes the manager.
   * `node rm` and `node demote` print the steps.
   */
  readonly retirement: IncidentResponse<State, Command, Retirement<Cluster>>
}
