/** Who may read a secret without a task: every node of a zone, or one node. */
export type Grantee =
  | { readonly zone: string; readonly nodeId?: never }
  | { readonly nodeId: string; readonly zone?: never }

/** Begins the id of each opened node that reads secrets. No id of a task or a secret begins like this. */
export const READER_PREFIX = 'leastwise-reader-'

/** The label of a node's description that holds its reader id. */
export const READER_LABEL = 'leastwise.reader'

/** The id under which a value is sent to a reader. The reader's reports have it in place of a task's id. */
export const idForReader = (readerId: string, secretId: string): string => `${readerId}.${secretId}`

/** Bounds the size of the log entry that ends all readings of a node. */
// Limit (Secrets and tasks): secrets that one node reads without a task | $ | `NODE_FULL`
export const MAX_READ_SECRETS = 500
