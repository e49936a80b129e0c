import type { Actor, AnyOperation } from '@leastwise/contract'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'

/** Who calls operations. A caller without checks has all rights. */
export interface Caller {
  readonly by: Actor
  /** Set if the caller is limited to this zone. */
  readonly zone?: string
  /** False if the manager refuses the caller's publications of signed metadata. */
  readonly mayPublish?: boolean
  /**
   * Throws if the caller may not call the operation. Runs before each handler, with the validated input. May add the
   * caller's zone to the input.
   */
  readonly admit?: (operation: AnyOperation, input: object) => void
  /**
   * Throws if the caller may not commit the commands in this state. Also runs without commands: after an operation has
   * read the log, and before it plans a commit.
   */
  readonly judge?: (state: ClusterState, commands: readonly ClusterCommand[]) => void
}

/** Whether the caller is the program that has opened the manager, and acts for no user. */
export const isOwnProgram = ({ by }: Caller): boolean => by.kind === 'program' && by.name === undefined

/** An operation that is running. */
export interface Call {
  readonly caller: Caller
  readonly operation: Pick<AnyOperation, 'path'>
}
