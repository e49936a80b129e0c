/** The label that holds the source of a secret's value, as `SOURCE:PATH`. */
export const SOURCE_PATH_LABEL = 'leastwise.from'
/** The label that holds a `SourceLease` as JSON. A value without this label does not expire at its source. */
export const LEASE_LABEL = 'leastwise.lease'
/** The label that holds the id of the task for which the secret was created. The secret is removed after that task. */
export const TASK_LABEL = 'leastwise.task'
/** The label that holds a `SourceFailure` as JSON, while the secret cannot be updated from its source. */
export const STALE_LABEL = 'leastwise.stale'
