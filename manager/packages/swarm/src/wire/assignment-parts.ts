import type { AssignmentChange, AssignmentSet } from '../task.ts'
import { sortForApplying } from './assignment-order.ts'

// Specification: parts of assignments
// - large sets: Sets over 1 MiB are sent in parts, and the node applies all together. Parts of a complete set come as
//   changes before it. Our nodes ask for parts by the header `leastwise-assignment-parts`: `none`, or the code for
//   which the last set could not be taken. The manager then reports `assignments-failed`.

/**
 * The request header of `Dispatcher/Assignments` by which a Leastwise node says that it accepts a complete assignment
 * set in parts. The header's value is the error code with which the node ended the previous stream, or `none`. Stock
 * Docker engines do not send the header. They receive each complete set in one message, as from Docker's manager.
 */
export const ASSIGNMENT_PARTS_HEADER = 'leastwise-assignment-parts'
export const NO_FAILURE_HEADER_VALUE = 'none'

const ERROR_CODE_PATTERN = /^[A-Z][A-Z0-9_]{0,63}$/

/**
 * Returns the error code in the value of {@link ASSIGNMENT_PARTS_HEADER}, or null if there is none. A node sends a code
 * after it has failed to apply its assignments.
 */
export const readAssignmentFailureCode = (header: string | null): string | null =>
  header !== null && ERROR_CODE_PATTERN.test(header) ? header : null

/**
 * The target size of one part of an assignment set. A part exceeds this size by at most one change. Between two parts,
 * the manager serves heartbeats and other nodes.
 */
const MAX_ASSIGNMENT_PART_BYTES = 1024 * 1024

/** The estimated size of the numbers and field tags of one change. */
const CHANGE_OVERHEAD_BYTES = 64

/** Estimates the size of a value on the wire, in bytes. */
function estimateWireSize(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 2
  if (typeof value !== 'object' || value === null) return 0
  return Object.entries(value).reduce((sum, [key, item]) => sum + key.length + estimateWireSize(item), 0)
}

function* splitChanges(changes: readonly AssignmentChange[]): Generator<readonly AssignmentChange[], void, void> {
  let chunk: AssignmentChange[] = []
  let size = 0
  for (const change of changes) {
    chunk.push(change)
    size += CHANGE_OVERHEAD_BYTES + estimateWireSize(change.item)
    if (size < MAX_ASSIGNMENT_PART_BYTES) continue
    yield chunk
    chunk = []
    size = 0
  }
  if (chunk.length > 0 || changes.length === 0) yield chunk
}

/**
 * Splits a set into messages. An incremental set becomes several sets, each valid by itself. The parts of a complete
 * set are sent as incremental messages, followed by a complete one. The parts take effect only with that last message,
 * because a node stops the tasks that a complete set does not name.
 *
 * @param takesParts - Whether the receiver accepts a complete set in parts. See {@link ASSIGNMENT_PARTS_HEADER}.
 */
export function* splitAssignmentSet(set: AssignmentSet, takesParts: boolean): Generator<AssignmentSet, void, void> {
  if (set.kind === 'complete' && !takesParts) {
    yield set
    return
  }
  let { appliesTo } = set
  let part: AssignmentSet | null = null
  let number = 0
  for (const changes of splitChanges(set.changes)) {
    if (part !== null) yield part
    number += 1
    const resultsIn = `${set.resultsIn}.${number}`
    part = { kind: 'incremental', appliesTo, resultsIn, changes }
    appliesTo = resultsIn
  }
  if (part !== null) yield { ...part, kind: set.kind, resultsIn: set.resultsIn }
}

/**
 * Returns a function that reassembles the messages of one stream. That function returns null while parts of a complete
 * set are missing.
 */
export function createAssignmentSetAssembler(): (message: AssignmentSet) => AssignmentSet | null {
  let parts: AssignmentChange[] | null = []
  return (message) => {
    if (parts === null) return message
    for (const change of message.changes) parts.push(change)
    if (message.kind === 'incremental') return null
    const changes = sortForApplying(parts)
    parts = null
    return { ...message, appliesTo: '', changes }
  }
}
