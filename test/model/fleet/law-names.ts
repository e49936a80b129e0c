/** The names of the laws. `CONTRIBUTING.md` states each law. */
export const LAWS_OF_BLOCKS = ['eviction', 'identity', 'recovery', 'remedy', 'renewal'] as const
/** Only a cluster has proofs and `status`. */
export const LAWS_OF_CLUSTER = [...LAWS_OF_BLOCKS, 'proof-once', 'proof-time', 'status'] as const

export type Law = (typeof LAWS_OF_CLUSTER)[number]
