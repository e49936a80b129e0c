import type { Actor, AnyOperation } from '@leastwise/contract'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'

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
  /** Set if other zones are hidden from the caller. Says whether an item, such as a `secret`, is the caller's. */
  readonly sees?: (kind: string, id: string) => boolean
  /** Returns what the caller gets of an answer, or of a part of a stream. Returns undefined for a hidden part. */
  readonly show?: (operation: AnyOperation, answer: unknown, input?: object) => unknown
  readonly showError?: (operation: AnyOperation, input: object, error: unknown) => unknown
}

/** Yields what a caller gets of a stream. */
export async function* showParts<Part>(
  { show, showError }: Caller,
  operation: AnyOperation,
  input: object,
  parts: () => AsyncIterable<Part> | Iterable<Part>,
): AsyncGenerator<Part, void, void> {
  try {
    for await (const part of parts()) {
      const shown = show === undefined ? part : (show(operation, part) as Part | undefined)
      if (shown !== undefined) yield shown
    }
  } catch (error) {
    throw showError?.(operation, input, error) ?? error
  }
}

/** Whether the caller is the program that has opened the manager, and acts for no user. */
export const isOwnProgram = ({ by }: Caller): boolean => by.kind === 'program' && by.name === undefined

/** An operation that is running. */
export interface Call {
  readonly caller: Caller
  readonly operation: Pick<AnyOperation, 'path'>
}
