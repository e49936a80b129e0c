// The message from `secrets.assignments` to `receiveSecrets`. A worker refuses an answer that is for another node, has
// an unsafe task id, or continues another cursor than its own.
//
// A set lists the node's tasks and values, or only their changes since the set that the worker's cursor names. The mark
// of a list of evictions names its version, so that the next list needs only the new entries.
//
// Each answer has a `tag`, which names what the node has been sent. The next poll passes it as `after`, so that the
// server can wait for a change. `held` is a form of the tag that also has the mark.

import { isBytes } from '@leastwise/base'
import type { AssignmentSet } from '../assignments/assignment-set.ts'
import type { GrantedTask } from '../catalogue/catalogue-state.ts'
import { SecretsError } from '../errors.ts'
import { checkId } from '../limits.ts'
import { decodeAssignmentSet, textOfOwnSet } from './codecs.ts'
import type { ServiceTerms } from './service-grant.ts'

// The table below lists the fields of that message. A grant assigns a task to a node, and has a random id.

// Specification: answer of secrets.assignments
// - nodeId: the node that the answer is for. The answer is a JSON object
// - tag: the worker sends it back as `after`: a hash of the ids of its grants and of the versions of its values, a dot,
//   and the number of the list of evictions. It is `null` for a node that the CA does not know
// - held: `tag`, with the mark of the list after the first 14 digits of the hash. A worker that has accepted the list
//   sends it in place of `tag`. Both have one form, because an application may check it
// - evictions: the result of `ca.evictions()`. If `after` has the mark of a recent list, it only continues that list
// - set: the text of `encodeAssignmentSet` for a complete set. It is absent if `after` has the same hash, or `tag` is
//   `null`. The `id` of a task is that of its grant, and `taskId` is the application's. A poll with `cursor` may get an
//   incremental set. A task with a service also has `service` and `serviceLifetimeMs`

/** A task as a worker gets it. Its `id` is that of the grant. */
export type SentTask = GrantedTask & Partial<ServiceTerms> & { readonly taskId: string }

export interface Answer {
  readonly tag: string | null
  readonly held?: string | undefined
  readonly evictions: string
  readonly set?: AssignmentSet<SentTask> | undefined
}

export const encodeAnswer = (nodeId: string, { tag, held, evictions, set }: Answer): string =>
  JSON.stringify({ nodeId, tag, held, evictions, set: set && textOfOwnSet(set) })

/** Overwrites the values of a decoded set. */
export function wipeSet({ changes }: AssignmentSet<SentTask>): void {
  for (const { item } of changes) if ('secret' in item) item.secret.value[Symbol.dispose]()
}

const isString = (value: unknown): value is string => typeof value === 'string'

/**
 * The application gets `taskId`, and may use it in a path or a command. `placeSecrets` checks the names of the files.
 */
function checkTask({ taskId, references }: SentTask): void {
  if (!isString(taskId) || !references.every(({ target, secretId }) => isString(target) && isString(secretId)))
    throw new TypeError('a field of a task is not a string')
  checkId(taskId, 'task')
}

function readSet(text: string, cursor: string): AssignmentSet<SentTask> {
  const set = decodeAssignmentSet<SentTask>(text)
  try {
    if (set.type !== 'complete' && set.appliesTo !== cursor) throw new TypeError('the set does not fit the cursor')
    for (const { item } of set.changes) if ('task' in item) checkTask(item.task)
    return set
  } catch (error) {
    wipeSet(set)
    throw error
  }
}

/**
 * Decodes the answer for this node. The caller owns the values in its set.
 *
 * @throws {@link SecretsError} `ASSIGNMENT_INVALID` for other data.
 */
export function decodeAnswer(encoded: unknown, ownNodeId: string, cursor = ''): Answer {
  try {
    const text = isBytes(encoded) ? new TextDecoder('utf-8', { fatal: true }).decode(encoded) : (encoded as string)
    const { nodeId, tag, held, evictions, set } = JSON.parse(text) as Readonly<Record<string, unknown>>
    if (nodeId === ownNodeId && (tag === null || isString(tag)) && isString(evictions)) {
      const head = { tag, evictions, ...(isString(held) && { held }) }
      if (set === undefined) return head
      if (isString(set)) return { ...head, set: readSet(set, cursor) }
    }
  } catch {
    // The cause is left out, because the errors of `JSON.parse` quote the text.
  }
  throw new SecretsError(
    'ASSIGNMENT_INVALID',
    'the response is not a valid answer for this node; check the server. If you give ask, return the text of secrets.assignments, and do not parse it',
  )
}
