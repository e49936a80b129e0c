/** The nodes that may read a secret without a task: every node of a zone, or one node. */
export type Grantee =
  { readonly zone: string; readonly nodeId?: never } | { readonly nodeId: string; readonly zone?: never }

/**
 * The prefix of a reader id, which identifies a node that reads secrets without a task. The node gets a new reader id
 * at each start. No id of a task or a secret has this prefix.
 */
export const NODE_READER_ID_PREFIX = 'leastwise-reader-'

/**
 * The label in a node's description that holds the node's reader id. The node uses this id to read secrets without a
 * task.
 */
export const NODE_READER_LABEL = 'leastwise.reader'

/**
 * Returns the id under which a secret's value is sent to a node that reads the secret without a task. The node's
 * reports use this id in place of a task id.
 */
export const valueIdForNodeReader = (readerId: string, secretId: string): string => `${readerId}.${secretId}`

/**
 * The maximum number of secrets that one node may read without a task. One log entry records that a node has stopped
 * reading all of its secrets, so this maximum limits the size of that entry.
 */
// Limit: secrets that one node reads without a task. Beyond it: `NODE_FULL`.
export const MAX_SECRETS_READ_WITHOUT_TASK = 500

/** The label that holds the time at which a granted value expires, in epoch milliseconds. */
export const EXPIRY_LABEL = 'leastwise.expires'
