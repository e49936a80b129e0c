/** A manager's list of connected nodes expires this long after the manager has stopped. */
export const PRESENCE_TTL_MS = 6000
/** The size limit of such a list, which is enough for about 35,000 nodes. A request to the store may have 1.5 MiB. */
export const MAX_PRESENCE_BYTES = 1024 * 1024
