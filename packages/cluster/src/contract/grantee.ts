/** The nodes that may read a secret without a task: every node of a zone, or one node. */
export type Grantee =
  | { readonly zone: string; readonly nodeId?: never }
  | { readonly nodeId: string; readonly zone?: never }

/**
 * The prefix of a reader id, which identifies one run of a node that reads secrets. No id of a task or a secret has
 * this prefix.
 */
export const READER_ID_PREFIX = 'leastwise-reader-'

/** The label of a node's description that holds its reader id. */
export const READER_LABEL = 'leastwise.reader'

/**
 * Returns the id under which a value is sent to a node that reads it without a task. The node's reports use this id in
 * place of a task id.
 */
export const valueIdForReader = (readerId: string, secretId: string): string => `${readerId}.${secretId}`

/**
 * The most secrets that one node may read without a task. It limits the size of the log entry that ends all these
 * reads.
 */
// Limit (Secrets and tasks): secrets that one node reads without a task | $ | `NODE_FULL`
export const MAX_READ_SECRETS = 500
