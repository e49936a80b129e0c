import type { AssignmentChange, AssignmentSet } from '../task.ts'
import { inApplyingOrder } from './assignment-order.ts'

// Table (parts of assignments):
// - large sets | Sets over 1 MiB are sent in parts, and the node applies all together. Parts of a complete set come as
//   changes before it. Our nodes ask for parts by the header `leastwise-assignment-parts`: `none`, or the code for
//   which the last set could not be taken. The manager then reports `assignments-failed`.

/**
 * Request header of `Dispatcher/Assignments` by which a node of ours says that it takes a complete set in parts. Its value is the code for which the node gave up the stream before, or `none`.
 * Stock engines do not send it and are sent each complete set whole, as Docker's manager does.
 */
export const PARTS_HEADER = 'leastwise-assignment-parts'
export const NO_FAILURE = 'none'

const CODE = /^[A-Z][A-Z0-9_]{0,63}$/

/** The code in the header of a node that could not take its assignments, or null. */
export const failureIn = (header: string | null): string | null =>
  header !== null && CODE.test(header) ? header : null

/** A part is larger by one change at most. Between two, heartbeats and other nodes have their turn. */
const PART_SIZE = 1024 * 1024

/** Room for numbers and field marks. */
const CHANGE_SIZE = 64

/** About as many as its bytes on the wire. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 2
  if (typeof value !== 'object' || value === null) return 0
  return Object.entries(value).reduce((sum, [key, item]) => sum + key.length + sizeOf(item), 0)
}

function* chunksOf(changes: readonly AssignmentChange[]): Generator<readonly AssignmentChange[], void, void> {
  let chunk: AssignmentChange[] = []
  let size = 0
  for (const change of changes) {
    chunk.push(change)
    size += CHANGE_SIZE + sizeOf(change.item)
    if (size < PART_SIZE) continue
    yield chunk
    chunk = []
    size = 0
  }
  if (chunk.length > 0 || changes.length === 0) yield chunk
}

/**
 * The messages in which a set is sent. An incremental one becomes several, each good by itself. The parts of a complete one come as incremental messages before it, and count when it has come:
 * a node ends the tasks that a complete set does not name.
 *
 * @param takesParts - Whether the receiver knows that; see {@link PARTS_HEADER}.
 */
export function* partsOf(set: AssignmentSet, takesParts: boolean): Generator<AssignmentSet, void, void> {
  if (set.kind === 'complete' && !takesParts) {
    yield set
    return
  }
  let { appliesTo } = set
  let part: AssignmentSet | null = null
  let number = 0
  for (const changes of chunksOf(set.changes)) {
    if (part !== null) yield part
    number += 1
    const resultsIn = `${set.resultsIn}.${number}`
    part = { kind: 'incremental', appliesTo, resultsIn, changes }
    appliesTo = resultsIn
  }
  if (part !== null) yield { ...part, kind: set.kind, resultsIn: set.resultsIn }
}

/** Puts the messages of one stream together again: gives null for a part of a complete set that is still to come. */
export function joinParts(): (message: AssignmentSet) => AssignmentSet | null {
  let parts: AssignmentChange[] | null = []
  return (message) => {
    if (parts === null) return message
    for (const change of message.changes) parts.push(change)
    if (message.kind === 'incremental') return null
    const changes = inApplyingOrder(parts)
    parts = null
    return { ...message, appliesTo: '', changes }
  }
}
