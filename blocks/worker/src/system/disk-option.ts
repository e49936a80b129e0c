// The option that allows secrets on a disk. `leastwise` and `leastwise/secrets/node` both export it.

/**
 * **Danger**: writes the secrets of tasks to an ordinary disk if the system has no in-memory file system. Use it only
 * for development, for example on a Mac. A person with access to the disk can read the secrets, even after they were
 * removed. On Linux, secrets stay in memory with or without this option.
 *
 * Tasks then run as the node's user and are not isolated. They inherit the files that were open when the node started.
 * A node that runs as root on such a system accepts tasks only with this option.
 */
export const dangerouslyWriteSecretsToDisk: unique symbol = Symbol.for('leastwise.dangerouslyWriteSecretsToDisk')
