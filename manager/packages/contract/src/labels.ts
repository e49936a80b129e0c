/** The label that holds the version of a secret's value. Managers that do not support versions omit it. */
export const VERSION_LABEL = 'leastwise.version'

/** The reason in a node's report when the manager has sent an older version of a secret than the node holds. */
export const OLDER_VERSION_REASON = 'a newer version is held'

/**
 * The label that lists the zones and services to which the task's secrets are restricted. It is a JSON list with one
 * entry for each restricted secret.
 */
export const RESTRICTIONS_LABEL = 'leastwise.reach'

/** The label that holds a task's `spec`. Docker engines ignore it. */
export const SPEC_LABEL = 'leastwise.spec'

/** The label that names the function which runs a task. A task with only a `spec` goes to the unnamed function. */
export const HANDLER_LABEL = 'leastwise.handler'

/** The label that holds a task's time limit, in milliseconds. */
export const TIMEOUT_LABEL = 'leastwise.timeout'

/** The label that names the identity files of a task, and the keys that sign them, as a JSON object. */
export const IDENTITY_LABEL = 'leastwise.identity'

/** The label that holds the templates of a task, as a JSON object by file name. */
export const TEMPLATES_LABEL = 'leastwise.templates'

/** The label that holds the environment variables with placeholders for secrets, as a JSON object by variable name. */
export const ENV_TEMPLATES_LABEL = 'leastwise.env'

/** The label that names the signal which notifies a task's program of new secret values. */
export const SECRET_SIGNAL_LABEL = 'leastwise.signal'

/**
 * The label of a task that lists the files with sealed secrets, as JSON. A node believes it only if the task's
 * signature has the same files. A sealed secret for a node's own program has this label too, with an empty string.
 */
export const SEALED_LABEL = 'leastwise.sealed'

/** The label that holds the `CopyFacts` of a service's task, as a JSON object. A Docker engine does not get it. */
export const COPY_FACTS_LABEL = 'leastwise.copy'

/** A special secret id with which a node reports that it has wiped every version of every secret. */
export const ALL_SECRETS_WILDCARD_ID = 'all'
