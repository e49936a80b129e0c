/** The label with the version of a secret's value; managers that know one version alone do not send it. */
export const VERSION_LABEL = 'leastwise.version'

/** The label that says which zones and services alone may get a secret of the task, as a JSON list with an entry for each such secret. */
export const REACH_LABEL = 'leastwise.reach'

/** The label in which a task's specification travels; engines of others leave it alone. */
export const SPEC_LABEL = 'leastwise.spec'

/** The label in which the templates of a task travel, as JSON by the names of their files. */
export const TEMPLATES_LABEL = 'leastwise.templates'

/** The label for variables in which secrets stand, as JSON by their names. */
export const ENV_LABEL = 'leastwise.env'

/** The label with the signal that tells the program of a task about new secrets. */
export const SIGNAL_LABEL = 'leastwise.signal'

/** In a report `wiped`, in the place of an id: every version of every secret. Managers before 0.3 pass over it. */
export const ALL_SECRETS = 'all'
